<?php
$wgSitename = "Example";
$wgServer = "http://DOMAIN";
$wgScriptPath = "";
$wgSecretKey = "only for tests";

$wgDBtype = "mysql";
$wgDBserver = "db:3306";
$wgDBname = "wiki";
$wgDBuser = "wiki";
$wgDBpassword = getenv("DB_PASSWORD");

$wgMainCacheType = CACHE_ACCEL;
$wgPingback = false;
$wgDefaultSkin = "vector";
wfLoadSkin("Vector");
