<?php
$wgSitename = "Example";
$wgServer = "http://DOMAIN";
$wgScriptPath = "";
$wgSecretKey = "only for tests";

$wgDBtype = "postgres";
$wgDBserver = "database";
$wgDBname = "wiki";
$wgDBmwschema = "mediawiki";
$wgDBuser = "wiki";
$wgDBpassword = "secret";

$wgMainCacheType = CACHE_ACCEL;
$wgPingback = false;
$wgRateLimits = [];
$wgDefaultSkin = "vector";
wfLoadSkin("Vector");
