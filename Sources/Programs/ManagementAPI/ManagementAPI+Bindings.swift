import HoldfastAMQPGateway
import HoldfastAMQPWire
import HoldfastAdminCore
import HoldfastBroker
import HoldfastBytes
import HoldfastDefinitions
import HoldfastDigests
import HoldfastMonitoring
import HoldfastQueueSessions
import HoldfastQueues
import HoldfastRecords
import HoldfastSystemIO

/// Bindings. As in RabbitMQ, the lists show a binding of the default exchange for each queue.
extension ManagementAPI {
    func listBindings(_ call: ManagementCall) throws(AdminError) {
        let index = broker.routing.bindings
        let implicit = { (queue: QueueName) in
            BindingRequest(
                source: queue.sibling(""), target: .queue, destination: queue.name, key: queue.name, arguments: [:]
            ).item
        }
        var first = Items([])
        var stored = index.scan(from: nil)
        if call.names.isEmpty {
            first = visibleQueues(call, implicit)
        } else if call.names.count == 1 {
            guard exists(call.name, isExchange: false, call) else { return try list(call, first) }
            first = Items([implicit(call.name)])
            stored = index.scan(to: try find(call.name, isExchange: false, call), near: call.name)
        } else if call.names[1] == "destination" {
            stored = index.scan(to: try find(call.exchange, isExchange: true, call), near: call.name)
        } else {
            guard call.names[1] == "source" else { throw .objectNotFound }
            try find(call.exchange, isExchange: true, call)
            if call.exchange.name.isEmpty { first = visibleQueues(call, implicit) }
            stored = index.scan(from: call.exchange)
        }
        try list(call, Items([first, stored.listItems { self.visible($0, call)?.item }].joined()))
    }

    private func visible(_ stored: BindingIndex.Scan.Element, _ call: ManagementCall) -> BindingRequest? {
        guard let (source, binding) = stored, call.sees(source) else { return nil }
        let (target, name): (BindingRequest.Target, ByteString?) =
            switch binding.destination {
            case .exchange(let name): (.exchange, name)
            case .queue(let id): (.queue, broker.queue(ofTopic: UInt32(clamping: id))?.declaration.name.name)
            }
        guard let name, call.sees(source.sibling(name)) else { return nil }
        return BindingRequest(
            source: source, target: target, destination: name, key: binding.key, arguments: binding.arguments)
    }

    /// Lists the bindings between two names. If the path has a properties key, shows or deletes that binding.
    func findBindings(_ call: ManagementCall) throws(AdminError) {
        let source = call.exchange
        let isExchange = try leadsToExchange(call)
        if call.names.count == 3, !exists(source.sibling(call.names[2]), isExchange: isExchange, call) {
            return try list(call, Items([]))
        }
        let destination = try find(source.sibling(call.names[2]), isExchange: isExchange, call)
        let stored = broker.routing.bindings.scan(to: destination, near: source)
        let match = { (one: BindingIndex.Scan.Element) in one?.exchange == source ? self.visible(one, call) : nil }
        guard call.names.count == 4 else { return try list(call, stored.listItems { match($0)?.item }) }
        var found: BindingRequest?
        scans.run(stored) { one in
            guard let binding = match(one) else { return }
            // Some clients send the routing key without the escapes of a properties key.
            let isPlainKey = found == nil && binding.arguments.isEmpty && binding.key == call.names[3]
            if isPlainKey || ByteString(binding.propertiesKey) == call.names[3] { found = binding }
        } then: { [self] in
            guard let found else { return call.fail(.objectNotFound) }
            if call.method == "GET" { return call.send(found.item.value()) }
            call.attempt { () throws(AdminError) in
                try perform(call) { rules throws(AMQPError) in .unbind(try found.checked(by: rules)) }
            }
        }
    }

    func bind(_ call: ManagementCall) throws(AdminError) {
        let key = try call.fields.name("routing_key", default: "")
        let arguments = try call.fields.table("arguments")
        let binding = BindingRequest(
            source: call.exchange, target: try leadsToExchange(call) ? .exchange : .queue, destination: call.names[2],
            key: key, arguments: arguments)
        let respond = {
            var response = HTTPResponse.json("", status: 201)
            let location = [binding.destination, binding.propertiesKey].map { $0.percentEncoded(keeping: "-._~") }
            response.headers = [("Location", location.joined(separator: "/").description)]
            call.respond(response)
        }
        try perform(call, then: respond) { rules throws(AMQPError) in .bind(try binding.checked(by: rules)) }
    }

    private func exists(_ name: QueueName, isExchange: Bool, _ call: ManagementCall) -> Bool {
        call.sees(name) && (isExchange ? broker.routing[name] != nil : broker.number(ofQueue: name) != nil)
    }

    private func leadsToExchange(_ call: ManagementCall) throws(AdminError) -> Bool {
        guard call.names[1] == "e" || call.names[1] == "q" else { throw .objectNotFound }
        return call.names[1] == "e"
    }
}

extension BindingRequest {
    fileprivate func checked(by rules: RequestRules) throws(AMQPError) -> BindingRequest {
        try rules.binding(
            from: source.name.withoutLineEnds, to: target, named: destination.withoutLineEnds, key: key,
            arguments: arguments)
    }

    /// Name that tells this binding from the others with the same source and destination.
    fileprivate var propertiesKey: ByteString {
        let text = key.percentEncoded(keeping: "-._")
        if arguments.isEmpty { return text.isEmpty ? "~" : text }
        var sorted = arguments
        var writer = ByteWriter()
        sorted.fields.sort { $0.name < $1.name }
        sorted.encode(into: &writer)
        return "\(text)~\(String(Digest.sha256.hash(writer.finish()).uint64(at: 0), radix: 36))"
    }

    fileprivate var item: ManagementList.Item {
        ManagementList.Item(name: source.name) { () -> Document in
            [
                "source": source.name.plain, "vhost": source.host.plain, "destination": destination.plain,
                "destination_type": target == .queue ? "queue" : "exchange", "routing_key": key.plain,
                "arguments": arguments.plain, "properties_key": propertiesKey,
            ]
        }
    }
}
