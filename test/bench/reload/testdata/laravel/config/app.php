<?php

return [
    'name' => env('APP_NAME'),
    'debug' => true,
    'providers' => [Illuminate\Filesystem\FilesystemServiceProvider::class, Illuminate\View\ViewServiceProvider::class],
];
