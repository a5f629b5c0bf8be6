<?php
// Takes the variables of the official image, with its defaults.
foreach (['NAME' => 'wordpress', 'USER' => 'example username', 'PASSWORD' => 'example password', 'HOST' => 'mysql'] as $key => $default) {
	define("DB_$key", getenv("WORDPRESS_DB_$key") ?: $default);
}
eval(getenv('WORDPRESS_CONFIG_EXTRA') ?: '');

// Tests make no requests to the internet.
define('WP_HTTP_BLOCK_EXTERNAL', true);
define('DISABLE_WP_CRON', true);
