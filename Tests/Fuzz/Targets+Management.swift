import Glibc
import HoldfastAccess
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastNode
import HoldfastPorts
import HoldfastSimulator
import HoldfastTestSupport

@testable import HoldfastAdminAPI
@testable import HoldfastConfiguration
@testable import HoldfastListeners
@testable import HoldfastManagementAPI
@testable import HoldfastMonitoring
@testable import HoldfastSystemIO

extension FuzzTarget {
    private static let httpMethods = ["GET", "PUT", "POST", "DELETE"]

    /// Input: up to 8 requests of an administrator. Each is a byte for the method, then the path after "/api/" and the
    /// body, both with their length in front. The queue "q" exists.
    static let managementAPI = FuzzTarget(
        "management-api", "requests to the management API of a node; each gets a response, and the node goes on",
        budget: .node,
        seeds: {
            managementScripts.map { script in
                .joined(
                    script.flatMap { line -> [ByteSlice] in
                        let words = line.split(separator: " ", maxSplits: 2).map(String.init) + [""]
                        let method = UInt8(httpMethods.firstIndex(of: words[0]) ?? 0)
                        return [ByteSlice([method])] + words[1...2].map { ByteSlice(utf8: $0).counted }
                    })
            }
        },
        run: { input in
            let cluster = try AMQPCluster()
            let harness = try ManagementHarness.shared.get()
            harness.serve(cluster)
            defer { harness.serve(nil) }
            require(harness.status(of: "PUT", "queues/%2F/q") == "201", "a queue can be declared")
            var choices = ByteReader(input)
            for _ in 0..<8 where !choices.isAtEnd {
                let method = httpMethods[choices.choice() % httpMethods.count]
                let (path, body) = (ByteString(choices.counted()), choices.counted())
                // A header of the input could announce bytes that never come. `httpRequest` covers the headers.
                if path.contains(ascii: "\n") || path.contains(ascii: "\r") { continue }
                let status = harness.status(of: method, path, body)
                require(!status.isEmpty && status != "500", "\(method) \(path) has a response, not '\(status)'")
            }
            require(harness.status(of: "GET", "overview") == "200", "the node still serves")
        })

    /// Each line has a method, a path and perhaps a body.
    private static var managementScripts: [[String]] {
        let message = #"{"routing_key":"q","payload":"x","payload_encoding":"string","properties":"#
        let properties = #"{"headers":{"a":[1,{"b":true}]},"priority":1,"timestamp":5,"expiration":"9000"}}"#
        let definitions =
            #"{"vhosts":[{"name":"v"}],"users":[{"name":"u","password":"p","tags":""}],"#
            + #""permissions":[{"user":"u","vhost":"v","configure":".*","write":".*","read":".*"}],"#
            + #""queues":[{"name":"d","vhost":"v","durable":true,"auto_delete":false,"arguments":{}}],"#
            + #""bindings":[{"source":"amq.topic","vhost":"v","destination":"d","destination_type":"queue","#
            + #""routing_key":"a.#","arguments":{}}]}"#
        let reads = [
            "whoami", "feature-flags", "nodes", "health/checks/port-listener/1", "aliveness-test/%2F", "connections",
            "channels", "consumers", "queues/%2F/q", "exchanges", "bindings", "vhosts", "definitions",
            "queues?page=1&page_size=5&name=q.*&use_regex=true&sort=name&sort_reverse=true&columns=name,arguments.a",
        ]
        return reads.map { ["GET \($0)"] } + [
            [
                #"PUT queues/%2F/d {"durable":true,"auto_delete":false,"arguments":{"x-max-length":1}}"#,
                "DELETE queues/%2F/d/contents", "DELETE queues/%2F/d?if-empty=true", "DELETE connections/c",
            ],
            [
                "POST exchanges/%2F/amq.default/publish \(message)\(properties)",
                #"POST queues/%2F/q/get {"count":2,"ackmode":"ack_requeue_true","encoding":"auto","truncate":9}"#,
            ],
            [
                #"PUT exchanges/%2F/e {"type":"topic","durable":true,"internal":false,"arguments":{}}"#,
                #"POST bindings/%2F/e/e/q/q {"routing_key":"k","arguments":{}}"#, "GET exchanges/%2F/e/bindings/source",
                "DELETE bindings/%2F/e/e/q/q/k", "DELETE exchanges/%2F/e",
            ],
            [#"PUT vhosts/v {"description":"d","default_queue_type":"quorum"}"#, "GET vhosts/v", "DELETE vhosts/v"],
            [
                #"PUT policies/%2F/p {"pattern":"^q","apply-to":"queues","priority":1,"definition":{"max-length":1}}"#,
                "GET policies", "DELETE policies/%2F/p",
            ],
            [
                #"PUT users/u {"password":"secret","tags":"management"}"#,
                #"PUT permissions/%2F/u {"configure":".*","write":"^a","read":""}"#, "GET users", "GET permissions",
                "DELETE permissions/%2F/u", #"POST users/bulk-delete {"users":["u"]}"#,
            ],
            ["POST definitions \(definitions)", "GET definitions/v"],
        ]
    }
}

/// A real HTTP server on loopback, in front of a simulated node. The handlers cannot run without a connection and an
/// event loop. All inputs share the server, and each has a new node.
private final class ManagementHarness {
    nonisolated(unsafe) static let shared = Result { try ManagementHarness() }

    private let loop: EventLoop
    private let logger = LineLogger(level: .error)
    private let configuration: Configuration
    /// The API needs these parts, but takes nothing from them. Their event loop never runs.
    private let idle: (cluster: AMQPCluster, links: PeerLinks, listeners: ClientListeners)
    private var server: HTTPServer?
    private var served: (cluster: AMQPCluster, port: ManagementPort)?

    private init() throws {
        let arguments = ["--data", "d", "--node-id", "1", "--peers", "1=127.0.0.1:7001"]
        configuration = try Configuration(
            SettingValues(
                arguments: arguments + ["--management-guest-tags", "administrator"], environment: [:],
                readFile: { _ in [] }))
        loop = try EventLoop()
        let (cluster, idleLoop) = (try AMQPCluster(), try EventLoop())
        let links = PeerLinksSettings(
            localID: NodeID(1), clusterID: ByteSlice(Array(1...16)), keys: nil, listenHost: "127.0.0.1", listenPort: 0)
        let files = try SystemDiskQueue(loop: idleLoop, disk: SystemDisk(root: ".", creating: false, exclusive: false))
        idle = (
            cluster, try PeerLinks(loop: idleLoop, settings: links),
            try ClientListeners(configuration, [], cluster.gateway.hub, idleLoop, files: files, logger: logger)
        )
        var settings = HTTPServerSettings(host: "127.0.0.1", port: 0)
        settings.isExtended = true
        server = try HTTPServer(loop: loop, settings: settings) { [unowned self] request, reply in
            served?.port.admit(request, reply, ClientListener(name: ManagementPort.listenerName))
        }
    }

    /// Puts `cluster` behind the server, after the work for the last one has ended.
    func serve(_ cluster: AMQPCluster?) {
        for _ in 0..<4 { loop.turn(maximumWait: .zero) }
        served = cluster.map { cluster in
            let hub = cluster.gateway.hub
            let peers = PeerDirectory(idle.links, hub.replica, configuration, logger)
            let context = AdminContext(configuration, logger, loop, hub, peers, idle.listeners)
            let api = ManagementAPI(context, QueueTotalsReader(context))
            return (cluster, ManagementPort(api, AdminGuard(keys: nil, configuration)))
        }
    }

    /// Makes a request as a guest, and returns the status of the response; empty if there is no response.
    func status(of method: String, _ path: ByteString, _ body: ByteSlice = .empty) -> ByteString {
        let headers = "Host: localhost\r\nAuthorization: Basic Zzpn\r\nConnection: close\r\nContent-Length:"
        let head: ByteString = "\(method) /api/\(path) HTTP/1.1\r\n\(headers) \(body.count)\r\n\r\n"
        let descriptor = connectToServer()
        defer { close(descriptor) }
        var (unsent, response) = (ByteSlice.joined([ByteSlice(head), body]), [UInt8]())
        var buffer = [UInt8](repeating: 0, count: 16 << 10)
        for round in 0... {
            let sent = unsent.withUnsafeBytes { send(descriptor, $0.baseAddress, $0.count, Int32(MSG_DONTWAIT)) }
            unsent = unsent.dropFirst(max(sent, 0))
            loop.turn(maximumWait: round < 50 ? .zero : .milliseconds(1))
            if round % 10 == 9 { served?.cluster.nodes.tick() }
            served?.cluster.nodes.settle()
            let received = recv(descriptor, &buffer, buffer.count, Int32(MSG_DONTWAIT))
            if received == 0 || received < 0 && errno != EAGAIN { break }
            if response.count < 12 { response += buffer.prefix(max(received, 0)) }
        }
        return ByteString(response.prefix(12).dropFirst("HTTP/1.1 ".utf8.count))
    }

    private func connectToServer() -> Int32 {
        let descriptor = socket(AF_INET, Int32(SOCK_STREAM.rawValue), 0)
        // The connection ends with a reset. Otherwise closed connections would use up the machine's ports.
        var reset = linger(l_onoff: 1, l_linger: 0)
        var address = sockaddr_in()
        (address.sin_family, address.sin_port) = (sa_family_t(AF_INET), (server?.port ?? 0).bigEndian)
        address.sin_addr.s_addr = INADDR_LOOPBACK.bigEndian
        let isConnected = withUnsafeBytes(of: address) {
            connect(descriptor, $0.baseAddress?.assumingMemoryBound(to: sockaddr.self), socklen_t($0.count)) == 0
        }
        let size = socklen_t(MemoryLayout<linger>.size)
        guard isConnected, setsockopt(descriptor, SOL_SOCKET, SO_LINGER, &reset, size) == 0 else {
            fatalError("connecting to the management port: errno \(errno)")
        }
        return descriptor
    }
}
