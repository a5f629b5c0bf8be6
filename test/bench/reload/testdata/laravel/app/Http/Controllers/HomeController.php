<?php

namespace App\Http\Controllers;

class HomeController
{
    public function __invoke()
    {
        return view('home', ['text' => 'first draft']);
    }
}
