/// The ports that a shard may give to its RocketMQ brokers. No port belongs to two shards.
///
/// C++, Python and old Java consumers do not say which broker a request is for. With equal ports, they skip messages:
/// 1. A consumer reads shard 0 at 10.0.0.5, and is at offset 100.
/// 2. That machine is replaced, and a node of shard 1 gets its IP address.
/// 3. The consumer still has its old route, and commits offset 100 in shard 1.
///
/// The rule depends only on the shard's number, so it also holds while the other shards are unreachable.
struct ShardPorts: CustomStringConvertible {
    /// Number of consecutive ports of one shard. The next shard's ports follow them.
    static let count = 10
    /// Distance at which a shard's ports repeat. It divides 1,000, so that a mapping such as 30911:10911 is allowed.
    static let period = 200
    /// The first port of shard 0. RocketMQ's default port is the one after it.
    private static let base = 10_910

    let shard: Int

    private var first: Int { Self.base + Self.count * shard }

    var description: String {
        "\(first) to \(first + Self.count - 1), plus or minus any multiple of \(Self.period)"
    }

    /// The least multiple of `count` that must be added to `port` to reach a port of this shard; 0 for such a port.
    func distance(from port: UInt16) -> Int {
        let difference = first - Int(port) / Self.count * Self.count
        return (difference % Self.period + Self.period) % Self.period
    }
}
