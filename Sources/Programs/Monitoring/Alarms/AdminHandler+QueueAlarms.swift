import HoldfastAdminCore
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
            code: .moreQueues, text: "\((count - some.count).grouped) more queues have an alarm.",
            advice: "Look for the field 'alarm' in 'holdfast queue list --json'.")
        return alarms + [rest]
    }

    /// Alarms of at most five exchanges.
    var unroutableAlarms: [Alarm] {
        let drops = replica.leader?.queues?.unroutableDrops(within: context.configuration.lossAlarmTime).drops
        return (drops ?? []).filter { !$0.isReturned && !$0.isRoutine }.prefix(5).map(Alarm.init)
    }

    /// At most five notices of each kind.
    var queueNotices: [Alarm] {
        let notices = replica.leader?.queues?.notices(limit: 5)
        return (notices ?? []).map { notice in
            switch notice {
            case .hungConsumer(let queue, let time):
                return Alarm(
                    code: .hungConsumer, subject: .init(queue: queue),
                    text: "A consumer of queue \(queue.quotedWithHost) has held a message for "
                        + "\(time.readable) without an ack.",
                    advice: "To requeue it, close the consumer's connection. 'holdfast channel list' shows it.")
            case .slowConsumers(let queue, let count):
                return Alarm(
                    code: .queueGrows, subject: .init(queue: queue),
                    text: "Queue \(queue.quotedWithHost) is growing faster than its consumers can drain it. "
                        + "\(count.grouped) messages are waiting.",
                    advice: "Start more consumers, or speed them up. 'holdfast queue consumers' shows them.")
            case .messagesKept(let queue, let count):
                return Alarm(
                    code: .messagesKept, subject: .init(queue: queue),
                    text: "Queue \(queue.quotedWithHost) is keeping rejected or undeliverable messages for up to seven "
                        + "days. It has \(count.grouped).",
                    advice:
                        "Fix the cause, and run '\(WayBack.redrive.command(for: queue))'. "
                        + "If they may be lost, mute the queue."
                )
            case .spareDropped(let queue):
                return Alarm(
                    code: .queueDrops, subject: .init(queue: queue),
                    text:
                        "Queue \(queue.quotedWithHost) is dropping its oldest spare messages, for their age or "
                        + "for space.",
                    advice:
                        "To save the others, run '\(WayBack.redrive.command(for: queue))'. "
                        + "If they may be lost, mute the queue."
                )
            case .growingQueue(let queue, let count):
                let way = replica.report(ofQueue: queue).flatMap { WayBack(from: $0, broker) }
                let remedy = way.map { "Fix the cause, and run '\($0.command(for: queue))'." } ?? "Start a consumer."
                return Alarm(
                    code: .queueGrows, subject: .init(queue: queue),
                    text:
                        "Queue \(queue.quotedWithHost) is growing and has no consumer. "
                        + "\(count.grouped) messages are waiting.",
                    advice: remedy + " If the queue is meant to collect messages, mute it.")
            }
        }
    }
}

extension Alarm {
    init(_ drops: UnroutableDrops) {
        let subject = Subject(exchange: drops.exchange)
        let examples = drops.examples.reversed().map { key, publisher in
            let client = publisher.map { Self.client(named: $0.name, user: $0.user, host: $0.host) }
            return "'\(key.escaped)' " + (client.map { "from \($0)" } ?? "of a delayed message")
        }
        let cause =
            examples.isEmpty
            ? "it was deleted while they were delayed"
            : "no queue matches the routing key\(examples.count == 1 ? "" : "s") \(examples.joined(separator: ", "))"
        let remedy = drops.exchange.name.isEmpty ? "declare the queue" : "bind a queue"
        let returns =
            drops.isReturned
            ? "They are lost unless the publisher handles returns, which aio-pika and others do not by default."
            : "With the mandatory flag, a publisher that handles returns gets such messages back."
        let count = drops.count == 1 ? "1 message" : "\(drops.count.grouped) messages"
        if let kept = drops.keptIn {
            let command = WayBack.redrive.command(for: drops.exchange.sibling(kept))
            self.init(
                code: .unroutable, subject: subject,
                text:
                    "The \(subject.label) could not route \(count), because \(cause). "
                    + "They are kept for seven days, while there is room.",
                advice:
                    "To deliver them, \(remedy), and run '\(command)'. If the key is wrong, correct the publisher, and "
                    + "use 'holdfast queue move'. If messages with any key may be lost at this exchange, use "
                    + "'holdfast alarm mute'.")
            return
        }
        self.init(
            code: .unroutable, subject: subject,
            text: "The \(subject.label) has \(drops.isReturned ? "returned" : "dropped") \(count), because \(cause).",
            advice: "Correct the routing key, or \(remedy). \(returns) If messages with any key may be lost at this "
                + "exchange, use 'holdfast alarm mute'.")
    }

    /// A client for a sentence, such as "client 'billing' (shop at 10.0.0.7)".
    static func client(named name: ByteString, user: ByteString, host: ByteString) -> String {
        (name.isEmpty ? "an unnamed client" : "client '\(name.abbreviated.escaped)'")
            + " (\(user.abbreviated.escaped) at \(host.escaped))"
    }
}

extension QueueName {
    fileprivate var quotedWithHost: String { "'\(name.escaped)'" + (host == "/" ? "" : " in vhost '\(host.escaped)'") }
}
