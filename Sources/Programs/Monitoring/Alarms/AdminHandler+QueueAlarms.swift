import HoldfastBroker
import HoldfastBytes
import HoldfastConfiguration
import HoldfastNode
import HoldfastQueues

/// Alarms about the consumers and publishers of queues. Only the leader has any.
extension AdminHandler {
    /// Alarms of at most ten queues, and one that counts the further queues.
    var queueAlarms: [Alarm] {
        guard let (count, some) = replica.leader?.queues?.alarms(limit: 10) else { return [] }
        let alarms = some.map { queue, alarm in
            let code: AlarmCode =
                switch alarm {
                case .failingMessage: .messageKeepsFailing
                case .deadLettersWait: .deadLettersWait
                case .lacksRoom: .messagesWaitForRoom
                }
            return Alarm(
                code: code, subject: .init(queue: queue), text: "Queue \(queue.quotedWithHost) \(alarm.text).",
                advice: alarm.advice)
        }
        guard count > some.count else { return alarms }
        let rest = Alarm(
            code: .moreQueues, text: "\(count - some.count) more queues have an alarm.",
            advice: "Look for the field 'alarm' in 'holdfast queue list --json'.")
        return alarms + [rest]
    }

    /// At most five notices of each kind, and five alarms about unroutable messages.
    var queueNotices: [Alarm] {
        let notices = replica.leader?.queues?.notices(limit: 5, dropAge: context.configuration.lossAlarmTime)
        return (notices ?? []).map { notice in
            switch notice {
            case .hungConsumer(let queue, let time):
                return Alarm(
                    code: .hungConsumer, subject: .init(queue: queue),
                    text: "A consumer of queue \(queue.quotedWithHost) has held a message for "
                        + "\(time.wholeSeconds) s without an ack.",
                    advice: "To requeue it, close the consumer's connection. 'holdfast channel list' shows it.")
            case .unroutable(let exchange, let count):
                return Alarm(
                    code: .unroutable, subject: .init(exchange: exchange),
                    text: "\(count == 1 ? "1 message was" : "\(count) messages were") dropped, because exchange "
                        + "\(exchange.quotedWithHost) has no queue for the routing key.",
                    advice: "Correct the publisher's routing key, or bind a queue. "
                        + "If the drops are intended, mute the exchange.")
            case .slowConsumers(let queue, let count):
                return Alarm(
                    code: .queueGrows, subject: .init(queue: queue),
                    text: "Queue \(queue.quotedWithHost) is growing faster than its consumers can drain it. "
                        + "\(count) messages are waiting.",
                    advice: "Start more consumers, or speed them up. 'holdfast queue consumers' shows them.")
            case .growingQueue(let queue, let count):
                return Alarm(
                    code: .queueGrows, subject: .init(queue: queue),
                    text:
                        "Queue \(queue.quotedWithHost) is growing and has no consumer. \(count) messages are waiting.",
                    advice: "Start a consumer. If the queue is meant to collect messages, mute it.")
            }
        }
    }
}

extension QueueName {
    fileprivate var quotedWithHost: String { "'\(name.escaped)'" + (host == "/" ? "" : " in vhost '\(host.escaped)'") }
}
