<h1>{{ config('app.name') }}: {{ $text }}</h1>
