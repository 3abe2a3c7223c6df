import HoldfastAMQPGateway
import HoldfastAccess
import HoldfastAdminAPI
import HoldfastAdminCore
import HoldfastBroker
import HoldfastBytes
import HoldfastConfiguration
import HoldfastDefinitions
import HoldfastGatewayCore
import HoldfastMonitoring
import HoldfastPorts
import HoldfastQueueSessions
import HoldfastQueues
import HoldfastRecords
import HoldfastReports
import HoldfastSystemIO

/// Connections, channels and consumers. Each node knows only its own. A key has up to three lines: the name of the
/// connection, the number of the channel, and the consumer tag.
extension ManagementAPI {
    enum ClientLevel: Int64 { case connections, channels, consumers }

    /// Maximum size of the keys that one node reports, in bytes: about 50,000 channels.
    private static let maximumKeyBytes = 2 << 20

    func listClients(_ level: ClientLevel) -> ManagementRoute.Handler {
        { [self] call in
            let isSingle = !call.names.isEmpty && call.segments.count == 2
            findClients(level, call) { [self] items throws(AdminError) in
                let named = items.listItems { !isSingle || $0?.name == call.names[0] ? $0 : nil }
                try list(call, isSingle: isSingle, named)
            }
        }
    }

    func listConnectionsOfUser(_ call: ManagementCall) {
        findClients(.connections, call) { [self] items throws(AdminError) in try list(call, items) }
    }

    /// Closes the connection with a name, or all those of a user, one after the other.
    func closeConnections(_ call: ManagementCall) throws(AdminError) {
        // A guest can claim any name, and so has no connections of its own.
        guard call.isAdministrator || context.configuration.management.needsAuthentication else {
            throw .notAuthorised("Not administrator user; see the setting management-guest-tags")
        }
        let reason = call.http?.request.header("x-reason") ?? "Closed via management plugin"
        findClients(.connections, call) { [self] items throws(AdminError) in
            let isByUser = call.segments.count == 3
            let found = items.lazy.compactMap { $0 }.filter { isByUser || $0.name == call.names[0] }
            guard isByUser || found.contains(where: { _ in true }) else { throw .objectNotFound }
            var left = found.makeIterator()
            func closeNext() {
                guard let item = left.next(), let node = item.node else { return call.finish() }
                let request: Document = [
                    "connection": Self.address(in: item.name),
                    "reason": ByteString(reason.description).clipped(to: 255).description,
                ]
                context.forwarder.gather("/client/close", request, from: [node], timeout: Self.leaderTimeout) {
                    [self] in
                    $0[0] == nil ? call.fail(.noResponse) : context.loop.soon(closeNext)
                }
            }
            closeNext()
        }
    }

    /// Collects the keys from all nodes that respond. Users without the needed tag find only their own connections.
    private func findClients(
        _ level: ClientLevel, _ call: ManagementCall, _ use: @escaping (Items) throws(AdminError) -> Void
    ) {
        let seesAll = call.has(call.method == "GET" ? .monitoring : .administrator)
        let named = call.segments.count == 3 && call.segments[1] == "username" ? call.names.first : nil
        guard seesAll || named ?? call.user == call.user else {
            return call.fail(.notAuthorised("User not authorised to access object"))
        }
        let address = named == nil ? call.names.first.map { Self.address(in: $0) } : nil
        let question: Document = [
            "level": level.rawValue, "vhost": call.host, "address": address, "user": seesAll ? named : call.user,
        ]
        ask(nodes, for: "clients", question) { [nodes] reports in
            if reports.values.contains(where: { $0.cut }) {
                return call.fail(.badRequest("the list is too long; ask for one virtual host or connection"))
            }
            if address != nil, reports.values.contains(where: { $0.hidden }) {
                return call.fail(.notAuthorised("User not authorised to access object"))
            }
            let parts = nodes.map { node in
                (reports[node]?.keys ?? []).listItems { key in
                    let lines = Self.lines(of: key)
                    let name = lines.count > 1 ? "\(lines[0]) (\(lines[1]))" : lines[0]
                    return Item(name: ByteString(name), node: node) { key }
                }
            }
            call.attempt { () throws(AdminError) in try use(Items(parts.joined())) }
        }
    }

    private static func address(in name: ByteString) -> ByteString { name.split(separator: " ").first ?? "" }

    private static func lines(of key: JSONValue) -> [String] {
        Array((key.text ?? "").utf8).split(separator: 0x0a, maxSplits: 2, omittingEmptySubsequences: false)
            .map { String(decoding: $0, as: UTF8.self) }
    }

    // MARK: On the node of the connection

    private func port(of connection: AMQPConnectionView) -> UInt16 {
        let name = connection.link.client.listener.name
        return context.configuration.access.listeners.first { $0.listener.name == name }?.address.port ?? 0
    }

    private var ownHost: String { context.configuration.peers[localID]?.host ?? "" }

    func reportClients(_ call: ManagementCall) {
        let level = call.fields["level"]?.int.flatMap(ClientLevel.init)
        let fits = { (key: String, value: String) in call.fields[key]?.text?.utf8.elementsEqual(value.utf8) ?? true }
        var keys = [String]()
        var bytes = 0
        var hasHidden = false
        func add(_ key: String) {
            keys.append(key)
            bytes += key.utf8.count
        }
        scans.run(amqp?.connections ?? []) { [self] one in
            guard fits("address", one.address), fits("vhost", one.host.escaped), bytes <= Self.maximumKeyBytes
            else { return }
            guard fits("user", one.user.escaped) else {
                hasHidden = true
                return
            }
            let name = "\(one.address) -> \(ownHost):\(port(of: one))"
            if level == .connections { return add(name) }
            for channel in one.channels {
                let key = "\(name)\n\(channel.number)"
                if level == .channels { add(key) }
                for tag in level == .channels ? [] : Array(channel.consumers.keys) where bytes <= Self.maximumKeyBytes {
                    add(key + "\n" + tag.escaped)
                }
            }
        } then: { [self] in
            compute(call.respond) { [keys, bytes, hasHidden] in
                let report: Report<ManagementPeerFields> = [
                    \.cut: bytes > Self.maximumKeyBytes, \.keys: keys, \.hidden: hasHidden,
                ]
                return report.document
            }
        }
    }

    /// Makes the function that builds the row for a key.
    func clientRows() -> (JSONValue) -> Document? {
        let connections = Dictionary((amqp?.connections ?? []).map { (ByteString($0.address), $0) }) { first, _ in first
        }
        return { [self] key in
            let lines = Self.lines(of: key)
            guard let one = connections[Self.address(in: ByteString(lines[0]))] else { return nil }
            let peer: Document = ["peer_host": one.link.client.host, "peer_port": Address(one.address)?.port]
            let owner: Document = ["node": Self.name(of: localID), "user": one.user.plain, "vhost": one.host.plain]
            let details = peer + ["name": lines[0]]
            if lines.count == 1 { return details + owner + row(one) }
            guard let channel = UInt16(lines[1]).flatMap(one.channel) else { return nil }
            let identity = owner + ["name": "\(lines[0]) (\(lines[1]))", "number": channel.number]
            if lines.count == 2 { return identity + row(channel) + ["connection_details": details] }
            guard let consumer = channel.consumers[ByteString(escaped: lines[2])] else { return nil }
            let queue = broker.number(ofQueue: consumer.queueName).flatMap { broker.queue(ofTopic: $0) }
            let arguments = queue?.declaration.arguments ?? [:]
            return Self.consumerFields(consumer.options, queue: arguments, isActive: consumer.wasActive) + [
                "consumer_tag": consumer.tag.plain, "prefetch_count": consumer.prefetch,
                "queue": ["name": consumer.queueName.name.plain, "vhost": one.host.plain] as Document,
                "channel_details": identity + peer + ["connection_name": lines[0]],
            ]
        }
    }

    private func row(_ one: AMQPConnectionView) -> Document {
        let properties = one.properties
        let summary = one.link.summary
        let traffic = rates.details(
            [("recv_oct", summary.receivedBytes), ("send_oct", summary.sentBytes)],
            row: "connection \(one.address) \(summary.openedAt)", now: hub.now)
        return traffic + [
            "host": ownHost, "port": port(of: one), "type": "network", "protocol": "AMQP 0-9-1",
            "state": one.isBlocked ? "blocked" : "running", "ssl": one.link.client.listener.usesTLS,
            "channels": one.channelCount, "channel_max": one.maximumChannels, "frame_max": one.maximumFrame,
            "timeout": one.heartbeatMilliseconds.converted(from: .milliseconds, to: .seconds),
            "connected_at": summary.openedAt,
            "client_properties": properties.plain, "user_provided_name": properties["connection_name"]?.text?.plain,
        ]
    }

    private func row(_ channel: AMQPChannelView) -> Document {
        [
            "state": "running", "prefetch_count": channel.prefetch, "consumer_count": channel.consumers.count,
            "global_prefetch_count": channel.queues.sharedPrefetch, "confirm": channel.isConfirming,
            "messages_unacknowledged": channel.queues.unackedCount, "transactional": channel.queues.isTransactional,
            "messages_unconfirmed": channel.unconfirmedCount, "messages_uncommitted": channel.uncommittedCount,
            "acks_uncommitted": channel.queues.uncommittedAckCount,
        ]
    }
}
