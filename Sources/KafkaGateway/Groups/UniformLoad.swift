import HoldfastBroker
import HoldfastBytes

/// Computes a new assignment from the current one. Moves a partition only to a member that has fewer partitions.
struct UniformLoad {
    private let topics: [Assignor.Topic]
    /// Position of the member that owns a partition, by topic and partition; -1 if none does.
    private(set) var owners: [[Int]]
    /// Number of partitions of each member.
    private var loads: [Int]

    /// Maximum number of passes over all topics. One pass is enough if all members read the same topics.
    private static let maximumPasses = 8

    init(topics: [Assignor.Topic], members: [ConsumerMember]) {
        self.topics = topics
        owners = topics.map { Array(repeating: -1, count: $0.partitions) }
        loads = Array(repeating: 0, count: members.count)
        var placeOfNumber: [UInt32: Int] = [:]
        for (place, topic) in topics.enumerated() { placeOfNumber[topic.number] = place }
        let reading = topics.map { Set($0.readers) }
        for (position, member) in members.enumerated() {
            for key in member.target {
                guard let place = placeOfNumber[key.topic], reading[place].contains(position) else { continue }
                let partition = Int(key.partition)
                guard partition < owners[place].count, owners[place][partition] < 0 else { continue }
                owners[place][partition] = position
                loads[position] += 1
            }
        }
    }

    mutating func balance() {
        for place in topics.indices { giveOut(place) }
        for _ in 0..<Self.maximumPasses {
            var hasMoved = false
            for place in topics.indices where even(place) { hasMoved = true }
            if !hasMoved { return }
        }
    }

    /// Gives each partition without an owner to the member with the fewest partitions among those that read the topic.
    private mutating func giveOut(_ place: Int) {
        guard owners[place].contains(-1) else { return }
        var least = LoadHeap(topics[place].readers.map { ($0, loads[$0]) })
        for partition in owners[place].indices where owners[place][partition] < 0 {
            guard let reader = least.pop() else { return }
            owners[place][partition] = reader.member
            loads[reader.member] += 1
            least.push(reader.member, loads[reader.member])
        }
    }

    /// Moves partitions of one topic from members with many to members with few. Returns whether any has moved.
    private mutating func even(_ place: Int) -> Bool {
        var owned: [Int: [Int]] = [:]
        for (partition, owner) in owners[place].enumerated() where owner >= 0 {
            owned[owner, default: []].append(partition)
        }
        var least = LoadHeap(topics[place].readers.map { ($0, loads[$0]) })
        var most = LoadHeap(topics[place].readers.filter { owned[$0] != nil }.map { ($0, -loads[$0]) })
        var hasMoved = false
        while let giver = most.pop(whereFresh: { -loads[$0] }), let taker = least.pop(whereFresh: { loads[$0] }) {
            guard loads[giver] - loads[taker] >= 2 else { break }
            guard let partition = owned[giver]?.popLast() else {
                least.push(taker, loads[taker])
                continue
            }
            owners[place][partition] = taker
            owned[taker, default: []].append(partition)
            loads[giver] -= 1
            loads[taker] += 1
            hasMoved = true
            for member in [giver, taker] {
                most.push(member, -loads[member])
                least.push(member, loads[member])
            }
        }
        return hasMoved
    }
}

/// Heap of members with the lowest key first. The key is the load, or the negative load to find the busiest member.
private struct LoadHeap {
    struct Item: Comparable {
        let member: Int
        let key: Int

        static func < (left: Item, right: Item) -> Bool { (left.key, left.member) < (right.key, right.member) }
    }

    private var items = Heap<Item>()

    init(_ members: [(Int, Int)]) {
        for (member, key) in members { push(member, key) }
    }

    mutating func push(_ member: Int, _ key: Int) { items.insert(Item(member: member, key: key)) }
    mutating func pop() -> Item? { items.popMin() }

    /// Removes the first item whose key is still up to date, and the outdated ones before it. Returns its member.
    mutating func pop(whereFresh key: (Int) -> Int) -> Int? {
        while let item = pop() {
            if key(item.member) == item.key { return item.member }
        }
        return nil
    }
}
