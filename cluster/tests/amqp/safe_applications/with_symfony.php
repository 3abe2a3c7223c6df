<?php
// Symfony Messenger with confirms, delays, retries and a failure transport. Most messages fail at least once.

require 'Symfony/Component/Messenger/autoload.php';
require 'Symfony/Component/Messenger/Bridge/Amqp/autoload.php';
require 'Symfony/Component/EventDispatcher/autoload.php';
require 'Psr/Container/autoload.php';

use Symfony\Component\EventDispatcher\EventDispatcher;
use Symfony\Component\Messenger as M;

class Job
{
    public function __construct(public int $number) {}
}

class Always implements Psr\Container\ContainerInterface
{
    public function __construct(private object $service) {}
    public function get(string $id): object { return $this->service; }
    public function has(string $id): bool { return true; }
}

function transport(string $name)
{
    return (new M\Bridge\Amqp\Transport\AmqpTransportFactory())->createTransport(
        getenv('AMQP_URL') . "/%2f/$name", ['confirm_timeout' => 10], new M\Transport\Serialization\PhpSerializer());
}

$jobs = transport('symfony');
if ($argv[1] !== 'worker') {
    for ($number = 0;; $number++) {
        $jobs->send(new M\Envelope(new Job($number), $number % 4 ? [] : [new M\Stamp\DelayStamp(300)]));
        usleep(100_000);
    }
}
$attempts = [];
$handler = function (Job $job) use (&$attempts) {
    $attempts[$job->number] = ($attempts[$job->number] ?? 0) + 1;
    if ($attempts[$job->number] <= $job->number % 4) {
        throw new RuntimeException('the work fails');
    }
    echo "$job->number\n";
};
$events = new EventDispatcher();
$retries = new M\Retry\MultiplierRetryStrategy(2, 100, 2);
$events->addSubscriber(new M\EventListener\SendFailedMessageForRetryListener(new Always($jobs), new Always($retries)));
$failed = new Always(transport('failed'));
$events->addSubscriber(new M\EventListener\SendFailedMessageToFailureTransportListener($failed));
$handlers = new M\Handler\HandlersLocator([Job::class => [$handler]]);
$bus = new M\MessageBus([new M\Middleware\HandleMessageMiddleware($handlers)]);
(new M\Worker(['symfony' => $jobs], $bus, $events))->run(['sleep' => 20_000]);
