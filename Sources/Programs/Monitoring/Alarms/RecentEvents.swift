import HoldfastAdminCore
import HoldfastBytes
import HoldfastPorts
import HoldfastReports

/// The latest alarms that one node has raised, and the latest elections that it has seen. They are only in its memory.
/// Times are in milliseconds since 1970.
package struct RecentEvents {
    private struct Episode {
        var alarm: Alarm
        let began: Int64
        var ended: Int64?
    }

    /// Maximum number of ended alarms, and of elections.
    static let maximumCount = 100

    private var active: [Episode] = []
    private var past: [Episode] = []
    private var elections: [(term: UInt64, leader: NodeID, time: Int64)] = []

    var hasSeenLeader: Bool { !elections.isEmpty }

    package mutating func onLeader(_ leader: NodeID, term: UInt64, time: Int64) {
        if elections.last?.term != term { elections = elections.suffix(Self.maximumCount - 1) + [(term, leader, time)] }
    }

    /// Compares the present alarms with those of the last call.
    mutating func update(_ alarms: [Alarm], time: Int64) {
        var old = active
        active = alarms.map { new in
            let index = old.firstIndex {
                ($0.alarm.code, $0.alarm.node, $0.alarm.subject) == (new.code, new.node, new.subject)
            }
            return Episode(alarm: new, began: index.map { old.remove(at: $0).began } ?? time)
        }
        past += old.map { Episode(alarm: $0.alarm, began: $0.began, ended: time) }
        past.removeFirst(max(past.count - Self.maximumCount, 0))
    }

    package var documents: [Report<EventFields>] {
        let alarms = (past + active).map { one -> Report<EventFields> in
            [
                \.time: one.began, \.ended: one.ended, \.code: one.alarm.code.rawValue, \.text: one.alarm.text,
                \.subject: one.alarm.subject?.document,
            ]
        }
        return alarms
            + elections.map { term, leader, time -> Report<EventFields> in
                [
                    \.time: time, \.ended: time, \.code: "election",
                    \.text: "Node \(leader) became leader in term \(term).",
                ]
            }
    }

    /// Returns an event without the names that the caller may not see; nil if its subject is one of them.
    package static func redact(_ event: Report<EventFields>, for caller: AdminCaller) -> Report<EventFields>? {
        let subject = event.subject.flatMap(Alarm.Subject.init(decoding:))
        if subject?.isVisible(to: caller) == false { return nil }
        var redacted = event
        redacted.text = Alarm.text(event.text, code: AlarmCode(rawValue: event.code), subject: subject, for: caller)
        return redacted
    }

    /// Merges the events of all nodes, newest first. An election has the time at which the first node saw it.
    package static func merge(_ events: [Report<EventFields>]) -> [Report<EventFields>] {
        var seen: Set<ByteString> = []
        let all = events.sorted { $0.time < $1.time }.filter {
            $0.code != "election" || seen.insert(ByteString($0.text)).inserted
        }
        return all.suffix(2 * maximumCount).reversed()
    }
}
