import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastQueues
import HoldfastRecords

/// The permissions that each operation on a queue or an exchange needs, over AMQP and at both HTTP ports.
/// Reference/AMQP.md lists them for users.
package struct QueuePermissions {
    private let permissions: Permissions
    private let replica: Replica
    /// Session that makes the requests; nil at the admin port, whose callers own no exclusive queue.
    private let client: QueueClient?

    package init(_ permissions: Permissions, _ replica: Replica, client: QueueClient?) {
        self.permissions = permissions
        self.replica = replica
        self.client = client
    }

    private var broker: Broker { replica.broker }

    /// Throws unless the client may make the request now. A missing permission is counted and logged.
    package func require(for request: QueueRequest) throws(QueueError) {
        switch request {
        case .declareQueue(let queue, _): try requireDeclaring(queue)
        case .inspectQueue(let name): try permissions.require(.inspect, on: name)
        // An exclusive queue ends with its connection anyway, so its owner needs no permission to remove anything.
        case .purge(let name): if !owns(name) { try permissions.require(.purge, on: name) }
        case .deleteQueue(let name, _, _): if !owns(name) { try permissions.require(.delete, on: name) }
        case .resumeDeletion(let name, let begun, _, _):
            // If the queue is gone, the request only reports that. A refusal would hide the deletion.
            let isLeft = broker.number(ofQueue: name).map { QueueID($0) } == begun.queue
            if isLeft, !owns(name) { try permissions.require(.delete, on: name) }
        case .declareExchange(let exchange): try requireDeclaring(exchange)
        case .inspectExchange(let name):
            if !name.name.isEmpty { try permissions.require(.inspect, on: name, isExchange: true) }
        case .deleteExchange(let name, _): try permissions.require(.delete, on: name, isExchange: true)
        case .bind(let binding): try requireBinding(binding)
        case .unbind(let binding):
            try requireBinding(binding)
            let name = binding.source.sibling(binding.destination)
            let isExchange = binding.target == .exchange
            if isExchange || !owns(name) { try permissions.requireNoDenialOfDelete(on: name, isExchange: isExchange) }
        case .consume(let name, _), .get(let name, _): try permissions.requireTaking(from: name, isOwner: owns(name))
        // These end what an allowed request has begun, or only wait.
        case .cancel, .sync, .close: break
        }
    }

    private func owns(_ name: QueueName) -> Bool {
        client != nil && broker.number(ofQueue: name).flatMap { broker.queue(ofTopic: $0)?.session } == client
    }

    private func requireDeclaring(_ queue: QueueDeclaration) throws(QueueError) {
        let name = queue.name
        let arguments = queue.arguments.withTexts
        try permissions.require(.declare, on: name)
        // The queue may replace an empty topic of the same name.
        if let topic = broker.topicNumber(named: name.topicName), broker.isQueue(topic: topic) == false {
            try permissions.requireNoDenialOfDelete(on: name)
        }
        try requireDeadLettering(from: name, arguments)
        // Permissions and policies depend on this argument. It is checked last, because an administrator may set it.
        if arguments["x-dlq-source"] != nil, broker.number(ofQueue: name) == nil {
            throw .reservedArgument("x-dlq-source")
        }
    }

    private func requireDeadLettering(from name: QueueName, _ arguments: FieldTable) throws(QueueError) {
        // Without these permissions, a client could write to any queue by letting its own messages expire. The manager
        // refuses an argument with two values, and checks each dead letter that passes the default exchange.
        guard let exchange = arguments["x-dead-letter-exchange"]?.text,
            !permissions.allowRepeating(deadLetterArguments: arguments, of: name)
        else { return }
        try permissions.require(.read, on: name)
        if exchange.isEmpty, let key = arguments["x-dead-letter-routing-key"]?.text {
            try permissions.require(.publishByName, on: name.sibling(key))
        } else {
            try permissions.require(.write, on: name.sibling(exchange), isExchange: true)
        }
    }

    private func requireDeclaring(_ exchange: ExchangeDeclaration) throws(QueueError) {
        let name = exchange.name
        try permissions.require(.declare, on: name, isExchange: true)
        guard let alternate = exchange.alternate, !permissions.allowRepeating(alternate: alternate, of: name) else {
            return
        }
        try permissions.require(.read, on: name, isExchange: true)
        try permissions.require(.write, on: name.sibling(alternate), isExchange: true)
    }

    private func requireBinding(_ binding: BindingRequest) throws(QueueError) {
        let destination = binding.source.sibling(binding.destination)
        try permissions.require(.write, on: destination, isExchange: binding.target == .exchange)
        try permissions.require(.read, on: binding.source, isExchange: true)
    }

}
