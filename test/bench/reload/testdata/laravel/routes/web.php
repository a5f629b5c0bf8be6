<?php

Illuminate\Support\Facades\Route::get('/', App\Http\Controllers\HomeController::class);
