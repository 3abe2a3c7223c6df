import Bytes

/// Consumers of one queue. Those with the same priority take turns.
struct ConsumerRing {
    struct Member {
        let consumer: any QueueConsumer
        let options: ConsumerOptions
    }

    /// Consumers with one priority, oldest first, and the position of the one whose turn it is.
    private struct Level {
        var members: [Member]
        var turn = 0
    }

    /// Highest priority first.
    private var levels: [Level] = []
    /// Whether only one consumer gets messages, until it leaves (`x-single-active-consumer`).
    private let hasSingleActive: Bool
    private var active: Member?
    private(set) var count = 0

    init(hasSingleActive: Bool) { self.hasSingleActive = hasSingleActive }

    var all: [any QueueConsumer] { levels.flatMap { $0.members.map(\.consumer) } }
    var hasExclusive: Bool { levels.first?.members[0].options.isExclusive ?? false }

    mutating func add(_ member: Member) {
        count += 1
        if hasSingleActive, active == nil { active = member }
        let priority = member.options.priority
        let place = levels.lowerBound { $0.members[0].options.priority > priority }
        if place < levels.count, levels[place].members[0].options.priority == priority {
            levels[place].members.append(member)
        } else {
            levels.insert(Level(members: [member]), at: place)
        }
    }

    /// Returns false if the queue does not have this consumer.
    mutating func remove(_ consumer: any QueueConsumer) -> Bool {
        for level in levels.indices {
            guard let place = levels[level].members.firstIndex(where: { $0.consumer === consumer }) else { continue }
            count -= 1
            levels[level].members.remove(at: place)
            if levels[level].members.isEmpty { levels.remove(at: level) }
            if active?.consumer === consumer { active = levels.first?.members[0] }
            return true
        }
        return false
    }

    /// The consumer for the next message; nil if none has room. It stays the same until `advance` is called.
    mutating func next() -> Member? {
        if hasSingleActive { return active?.consumer.hasRoom == true ? active : nil }
        for level in levels.indices {
            let size = levels[level].members.count
            for step in 0..<size {
                let place = (levels[level].turn + step) % size
                guard levels[level].members[place].consumer.hasRoom else { continue }
                levels[level].turn = place
                return levels[level].members[place]
            }
        }
        return nil
    }

    /// Ends the turn of a consumer that has got a message.
    mutating func advance(after member: Member) {
        levels[levels.lowerBound { $0.members[0].options.priority > member.options.priority }].turn += 1
    }
}
