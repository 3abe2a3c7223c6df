import HoldfastAccess
import HoldfastAdminCore
import HoldfastBroker
import HoldfastBytes
import HoldfastPorts
import HoldfastReports

/// A condition that needs an operator. The web UI, the CLI, the metrics and the alert rules show the same list.
package struct Alarm {
    package enum Level: String, CaseIterable {
        /// Clients are served, but an operator should act.
        case yellow
        /// Clients are refused, or acknowledged messages are in danger.
        case red
    }

    /// The queue, group, topic or transaction that an alarm is about.
    package struct Subject: Equatable {
        package enum Kind: String { case queue, exchange, group, topic, transaction }

        package let kind: Kind
        package let name: ByteString
        /// Virtual host of a queue or an exchange.
        package var host: ByteString?

        package init(kind: Kind, name: ByteString, host: ByteString? = nil) {
            self.kind = kind
            self.name = name
            self.host = host
        }
    }

    package let code: AlarmCode
    package var level: Level
    /// The node that the alarm is about; nil if it is about the cluster.
    package var node: NodeID?
    var subject: Subject?
    /// Description of the condition, in whole sentences.
    package let text: String
    /// Steps that end the condition, in whole sentences.
    package let advice: String

    package init(
        code: AlarmCode, level: Level = .yellow, node: NodeID? = nil, subject: Subject? = nil, text: String,
        advice: String
    ) {
        self.code = code
        self.level = level
        self.node = node
        self.subject = subject
        self.text = text
        self.advice = advice
    }
}

extension Alarm {
    /// The text, without the names of other resources if the caller may not see all of them.
    static func text(_ text: String, code: AlarmCode?, subject: Subject?, for caller: AdminCaller) -> String {
        guard caller.isLimited, code?.namesOtherResources == true else { return text }
        return "The \(subject?.label ?? "cluster") had this alarm. Only a super user can see its details."
    }
}

extension Alarm {
    func redacted(for caller: AdminCaller) -> Alarm {
        let text = Self.text(text, code: code, subject: subject, for: caller)
        return Alarm(code: code, level: level, node: node, subject: subject, text: text, advice: advice)
    }

    /// The alarm for the overview. One about a name that the caller may not see still counts for the colour.
    package func shown(to caller: AdminCaller) -> Alarm {
        guard let subject, !subject.isVisible(to: caller) else { return redacted(for: caller) }
        return Alarm(
            code: code, level: level, node: node, text: "Another user's \(subject.kind.rawValue) has this alarm.",
            advice: "Ask a super user.")
    }
}

extension Alarm: JSONConvertible {
    package var jsonValue: JSONValue { report.jsonValue }

    var report: Report<AlarmFields> {
        [
            \.level: level.rawValue, \.code: code.rawValue, \.node: node, \.subject: subject?.document, \.text: text,
            \.advice: advice,
        ]
    }
}

extension Alarm {
    /// Decodes the alarms that another node has sent. An alarm with a code that this build lacks is left out.
    package static func list(in reports: [Report<AlarmFields>]) -> [Alarm] {
        reports.compactMap { alarm in
            guard let code = AlarmCode(rawValue: alarm.code) else { return nil }
            return Alarm(
                code: code, level: Level(rawValue: alarm.level) ?? .yellow,
                node: alarm.node.map { NodeID(UInt32(clamping: $0)) },
                subject: alarm.subject.flatMap(Subject.init(decoding:)), text: alarm.text,
                advice: alarm.advice)
        }
    }
}

extension Alarm.Subject {
    package init(queue: QueueName) { self.init(kind: .queue, name: queue.name, host: queue.host) }

    package init(exchange: QueueName) { self.init(kind: .exchange, name: exchange.name, host: exchange.host) }

    var document: Report<SubjectFields> { [\.kind: kind.rawValue, \.name: name, \.vhost: host] }
    var queueName: QueueName { QueueName(host: host ?? "/", name: name) }

    /// Kind and name for a sentence, such as "queue 'jobs' in vhost 'shop'".
    var label: String {
        (kind == .exchange && name.isEmpty ? "default exchange" : "\(kind.rawValue) '\(name.abbreviated.escaped)'")
            + (queueName.host == "/" ? "" : " in vhost '\(queueName.host.escaped)'")
    }

    /// `label` for the start of a sentence.
    var title: String { label.prefix(1).uppercased() + label.dropFirst() }

    func isVisible(to caller: AdminCaller) -> Bool {
        switch kind {
        case .queue: caller.sees(queueName)
        case .exchange: caller.may { $0.allow(.inspect, on: queueName, isExchange: true) }
        case .group: caller.sees(.group, name)
        case .topic: caller.sees(.topic, name)
        case .transaction: caller.sees(.transactionalID, name)
        }
    }

    init?(decoding report: Report<SubjectFields>) {
        guard let kind = Kind(rawValue: report.kind) else { return nil }
        self.init(
            kind: kind, name: ByteString(escaped: report.name), host: report.vhost.map { ByteString(escaped: $0) })
    }
}
