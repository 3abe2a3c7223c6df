import HoldfastAccess
import HoldfastBytes
import HoldfastPorts
import HoldfastSystemIO
import HoldfastTestTiers
import Testing

@testable import HoldfastConfiguration
@testable import HoldfastGatewayCore
@testable import HoldfastMonitoring

@Suite struct ShardSettingsTests {
    private func configuration(_ arguments: [String], tokens: String = "") throws -> Configuration {
        let minimum = ["--data=d", "--node-id=1", "--peers=1=127.0.0.1:7001"]
        let lines = try UserText(tokens).lines
        let values = try SettingValues(arguments: minimum + arguments, environment: [:]) { _ in lines }
        return try Configuration(values)
    }

    private func shards(_ arguments: [String], tokens: String = "") throws -> ShardConfiguration? {
        try configuration(arguments, tokens: tokens).shards
    }

    private func complaint(_ arguments: [String], tokens: String = "") -> String {
        do {
            _ = try shards(arguments, tokens: tokens)
            return "accepted"
        } catch {
            return "\(error)"
        }
    }

    @Test func theOtherShardsAreListedWithTheirAddresses() throws {
        #expect(try shards([]) == nil)
        let list = "--shards=2=https://a.example:1, https://[fd00::1]:1; 0=localhost:9;"
        let found = try shards(["--shard=1", list])
        let others: [ShardSettings.Other] = [
            .init(shard: 0, addresses: ["localhost:9"]),
            .init(shard: 2, addresses: ["https://a.example:1", "https://[fd00::1]:1"]),
        ]
        #expect(found?.settings == ShardSettings(own: 1, others: others))
    }

    @Test(arguments: [
        (["--shards=1=127.0.0.1:1;1=127.0.0.1:2"], "shard 1 twice"),
        (["--shards=1=127.0.0.1:1;2=127.0.0.1:1"], "127.0.0.1:1 twice"),
        (["--shards=0=127.0.0.1:1"], "this node's own"),
        (["--shards=1=127.0.0.1:8081"], "this node's admin-listen"),
        (["--shards=16=127.0.0.1:1"], "N from 0 to 15"),
        (["--shards=1="], "N from 0 to 15"),
        (["--shard=16", "--shards=0=127.0.0.1:1"], "from 0 to 15"),
        (["--shards=1=10.0.0.1:8081"], "needs https://"),
        (["--shards=1=https://user@host/:1"], "is neither"),
        (["--shards=1=127.0.0.1:1,2=127.0.0.1:2"], "';' between two shards"),
        (["--shard=1"], "shards is not set"),
        (["--shard=1", "--shards=2=127.0.0.1:1"], "must list shard 0"),
    ])
    func aWrongSettingStopsTheStart(arguments: [String], words: String) {
        #expect(complaint(arguments).contains(words))
    }

    @Test(.slow) func noBrokerPortBelongsToTwoShards() {
        let all = ShardSettings.numbers.map(ShardPorts.init)
        #expect((0...UInt16.max).allSatisfy { port in all.count { $0.distance(from: port) == 0 } <= 1 })
    }

    @Test(arguments: ShardSettings.numbers) func theDefaultBrokerPortFollowsTheShard(shard: Int) throws {
        let access = try configuration(["--shard=\(shard)", "--shards=\(shard == 0 ? 1 : 0)=127.0.0.1:1"]).access
        let ports = access.listeners.filter { $0.listener.name == "rocketmq" }
        #expect(ports.map { Int($0.address.port) } == [9876, 10_911 + 10 * shard])
        #expect(ports.map(\.listener.mayHavePortOfOtherShard) == [true, false])
    }

    @Test(arguments: [
        ("--rocketmq-broker-port-offset=1035", "offset to 1045", "--rocketmq-broker-port-offset=1045"),
        ("--rocketmq-broker-port-offset=1055", "offset to 1045", "--rocketmq-broker-port-offset=1045"),
        ("--rocketmq-broker-port-offset=0", "offset to 50", "--rocketmq-broker-port-offset=50"),
        ("--rocketmq-advertise=h:29866", "Add 10 to the advertised port", "--rocketmq-advertise=h:29876"),
        ("--listeners=rocketmq:b=127.0.0.1:9885", "Add 190 to the port", "--listeners=rocketmq:b=127.0.0.1:10075"),
    ])
    func aForeignBrokerPortStopsTheStartAndTheAdviceHelps(wrong: String, advice: String, corrected: String) {
        let second = ["--shard=1", "--shards=0=127.0.0.1:1"]
        #expect(complaint(second + [wrong]).contains(advice))
        #expect(complaint(second + [corrected]) == "accepted" && complaint([wrong]) == "accepted")
    }

    @Test func theTokenFileTakesOnlyShardTokensAndNeverShowsOne() throws {
        let key = ClusterKey.random()
        let arguments = ["--shards=1=127.0.0.1:1", "--shards-token-file=f"]
        let token = AdminToken(.shard, key: key)
        #expect(try shards(arguments, tokens: "# tokens\n1 = \(token.text)\n")?.tokens == [1: token])
        let text = complaint(arguments, tokens: "\n1=\(AdminToken(.admin, key: key).text)")
        #expect(text.contains("line 2") && !text.contains("admin-"))
    }

    @Test func unreachableShardsAndWrongSettingsAreAlarms() {
        let settings = ShardSettings(own: 0, others: [.init(shard: 1, addresses: ["a"])])
        var watch = ShardWatch(settings.others[0], first: 0, now: .zero)
        func codes(at seconds: Int) -> [AlarmCode] {
            Alarm.ofShard(watch, settings: settings, on: NodeID(1), now: .zero + .seconds(seconds)).map(\.code)
        }
        func answer(listed: [Int], at seconds: Int) {
            let status = ShardStatus(
                shard: 1, cluster: ClusterID(high: 1, low: 1), term: 1, leader: NodeID(1), voters: [], listed: listed,
                reachable: [], topicsDigest: ShardTopics([]).digest)
            let now = Instant.zero + .seconds(seconds)
            _ = watch.takeCalls(now: now)
            watch.onAnswer(.success(ShardAnswer(status: status, index: 1, topics: nil).encoded), from: 0, now: now)
        }
        #expect(codes(at: 4) == [] && codes(at: 5) == [.shardUnreachable])
        _ = watch.takeCalls(now: .zero)
        watch.onAnswer(.failure(.refused("no")), from: 0, now: .zero)
        #expect(codes(at: 1) == [.shardMisconfigured])
        answer(listed: [0, 1, 2], at: 6)
        #expect(codes(at: 6) == [.shardMisconfigured])
        answer(listed: [0, 1], at: 7)
        #expect(codes(at: 7) == [])
    }
}
