<?php
// Runs before each request, and adds the errors that a good release may have.
$warmingUp = time() - filemtime('/run/apache2.pid') < (int)getenv('WARM_UP_SECONDS');
if ($warmingUp || random_int(1, 100) <= (int)getenv('FAIL_PERCENT')) {
	http_response_code($warmingUp ? (int)getenv('WARM_UP_STATUS') : 500);
	exit;
}
if (isset($_GET['poll'])) { // a request that costs little CPU time
	exit;
}
