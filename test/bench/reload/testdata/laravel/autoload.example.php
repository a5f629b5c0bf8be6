<?php
// Stands in for the vendor/autoload.php that `composer install` writes. The framework is Debian's.

require 'Illuminate/autoload.php';

spl_autoload_register(function ($class) {
    if (str_starts_with($class, 'App\\')) {
        require __DIR__.'/../app/'.strtr(substr($class, 4), '\\', '/').'.php';
    }
});
