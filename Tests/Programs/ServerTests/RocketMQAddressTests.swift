import HoldfastAccess
import HoldfastNode
import HoldfastRocketMQGateway
import HoldfastSystemIO
import Testing

@testable import HoldfastConfiguration

struct RocketMQAddressTests {
    /// The name service of a Debian machine called "own".
    private static func resolve(_ host: String) -> String? {
        isAddressLiteral(host) ? host : ["own": "127.0.1.1", "localhost": "127.0.0.1", "far": "10.0.0.1"][host]
    }

    /// The address in routes and the host in messages, or the complaint.
    private func outcome(_ settings: String) throws -> String {
        let words = "data=d node-id=1 peers=1=a:1 tls-certificate=c tls-key=k \(settings)".split(separator: " ")
        let common = try Configuration(SettingValues(arguments: words.map { "--\($0)" }, environment: [:]) { _ in [] })
        var own = try #require(common.access.protocols.compactMap { $0 as? RocketMQConfiguration }.first)
        do { try own.resolveHosts(by: Self.resolve) } catch { return error.description }
        var node = common.nodeSettings
        own.configure(&node, common)
        let name = try #require(own.brokers.last).port.listener.name
        let address = try #require(own.settings.ownAddresses[name])
        #expect(node.advertisement.endpoint(of: name) == address.endpoint)
        return "\(address.endpoint) \(address.ipv4 ?? "none")"
    }

    @Test(arguments: [
        ("rocketmq-listen=0.0.0.0:9876 rocketmq-advertise=far:9876", "10.0.0.1:10911 10.0.0.1"),
        ("rocketmq-listen=0.0.0.0:9876 rocketmq-advertise=localhost:9876", "127.0.0.1:10911 127.0.0.1"),
        ("rocketmq-listen=0.0.0.0:9876 rocketmq-advertise=127.0.0.2:9876", "127.0.0.2:10911 127.0.0.2"),
        ("rocketmq-listen=127.0.0.1:9876 rocketmq-advertise=own:9876", "127.0.1.1:10911 127.0.1.1"),
        ("rocketmq-listen=0.0.0.0:9876 rocketmq-advertise=unknown:9876", "unknown:10911 none"),
        ("rocketmq-tls-listen=0.0.0.0:1 kafka-advertise=far:9092", "far:1036 10.0.0.1"),
    ])
    func routesAndMessagesHaveTheSameAddress(settings: String, expected: String) throws {
        #expect(try outcome(settings) == expected)
    }

    @Test(arguments: [
        ("rocketmq-listen=0.0.0.0:9876 kafka-advertise=own:9092", "rocketmq-advertise"),
        ("rocketmq-tls-listen=10.0.0.1:1 rocketmq-tls-advertise=own:1", "rocketmq-tls-advertise"),
        ("listeners=rocketmq:out=0.0.0.0:1\tadvertise=own:1", "advertise="),
    ])
    func aNameOnLoopbackIsRefusedWhereOthersConnect(settings: String, setting: String) throws {
        let said = try outcome(settings)
        #expect(said.contains("address of own") && said.contains("give \(setting) an IPv4 address"))
    }
}
