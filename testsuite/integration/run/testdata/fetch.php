<?php
// Fetches URLs with one client, and prints the bodies. Usage: fetch.php CLIENT URL...
require 'GuzzleHttp/autoload.php';

foreach (array_slice($argv, 2) as $url) {
    if ($argv[1] == 'guzzle') {
        echo (new GuzzleHttp\Client(['http_errors' => false]))->get($url)->getBody();
    } else {
        stream_context_set_default(['http' => ['proxy' => str_replace('http:', 'tcp:', getenv('https_proxy'))]]);
        stream_context_set_default(['http' => ['request_fulluri' => str_starts_with($url, 'http:')]]);
        echo file_get_contents($url);
    }
}
