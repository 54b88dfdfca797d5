<?php
// PHP's HTTP client on the JSON API, as etcd's clients for PHP use it. See the script `run`.
declare(strict_types=1);

/** @return resource */
function post(string $path, array $request)
{
    global $argv;
    $isSecure = count($argv) > 2;
    $context = stream_context_create([
        'http' => ['method' => 'POST', 'header' => 'Content-Type: application/json', 'content' => json_encode($request)],
        'ssl' => $isSecure ? ['cafile' => $argv[2], 'local_cert' => $argv[3], 'local_pk' => $argv[4]] : [],
    ]);
    return fopen(($isSecure ? 'https' : 'http') . "://$argv[1]/v3/$path", 'r', false, $context) ?: exit(1);
}

function expect(bool $holds, string $what): void
{
    if (!$holds) {
        throw new RuntimeException("wrong: $what");
    }
}

function call(string $path, array $request): array
{
    return json_decode(stream_get_contents(post($path, $request)), true);
}

$key = base64_encode('k');
foreach ([5, 20_000, 1_000_000] as $length) {
    $value = base64_encode(str_repeat('h', $length));
    $revision = call('kv/put', ['key' => $key, 'value' => $value])['header']['revision'];
    expect(call('kv/range', ['key' => $key])['kvs'][0]['value'] === $value, 'the value');
    $events = post('watch', ['create_request' => ['key' => $key, 'start_revision' => $revision]]);
    // A blocking read of PHP waits until its buffer is full.
    stream_set_blocking($events, false);
    for ($received = ''; !str_contains($received, $value); usleep(1_000)) {
        $received .= stream_get_contents($events);
    }
    expect(call('lease/keepalive', ['ID' => 7])['result']['TTL'] === '100', 'the renewal');
}
