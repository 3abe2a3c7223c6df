import HoldfastAdminCore
import HoldfastBroker
import HoldfastBytes
import HoldfastMonitoring
import HoldfastQueueSessions
import HoldfastQueues
import HoldfastReports

/// Requests about exchanges and their bindings.
package final class ExchangeResource: AdminHandler {
    package let context: AdminContext

    init(_ context: AdminContext) { self.context = context }

    package func list(_ parameters: inout Parameters, _ respond: @escaping Responder) throws(AdminError) {
        let host = try parameters.shortString("vhost") ?? "/"
        let rows = try parameters.rows()
        let search = try NameSearch(&parameters)
        try readQueues(parameters, respond) { [self, caller = parameters.caller] manager throws(AdminError) in
            // Every user may ask without naming a host, and must not learn whether the default one exists.
            if caller.sees(virtualHost: host) {
                try AdminError.converting { () throws(QueueError) in try manager.requireVirtualHost(host) }
            }
            var names: [QueueName] = []
            scans.run(manager.exchangeNames(host: host)) {
                if search.matches($0.name), caller.sees($0) { names.append($0) }
            } then: { [self] in
                guard manager.isOpen else { return respond(AdminError.notReady.response) }
                let reports = names[rows.clamped(to: names.indices)].compactMap {
                    manager.report(ofExchange: $0, rows: 0..<0)
                }
                computeList(respond) { [names] in
                    let rows = reports.page {
                        ($0.declaration.row + [\.bindingCount: $0.bindings.total]).jsonValue
                    }
                    return [\.exchanges: rows, \.exchangeCount: names.count]
                }
            }
        }
    }

    func describe(_ parameters: inout Parameters, _ respond: @escaping Responder) throws(AdminError) {
        let name = try parameters.qualifiedName()
        let rows = try parameters.rows()
        try readQueues(parameters, respond) { [self, caller = parameters.caller] manager throws(AdminError) in
            guard let report = manager.report(ofExchange: name, rows: rows) else { throw .missing("exchange", name) }
            let policy: Report<ExchangeFields> = [\.policy: manager.policy(ofExchange: name)?.name]
            let bindings = report.bindings.report(for: caller, as: ExchangeFields.self)
            compute(respond) { (report.declaration.row + policy + bindings()).document }
        }
    }

    func declare(_ parameters: inout Parameters, _ respond: @escaping Responder) throws(AdminError) {
        let exchange = try parameters.exchange(type: parameters.exchangeType())
        let permit = permit(.declareExchange(exchange), by: parameters.caller)
        try changeQueues(parameters, respond) { [self] in $0.declare(exchange, permit: permit, completion(respond)) }
    }

    package func delete(_ parameters: inout Parameters, _ respond: @escaping Responder) throws(AdminError) {
        let name = try parameters.qualifiedName()
        let ifUnused = try parameters.flag("ifUnused")
        let permit = permit(.deleteExchange(name, ifUnused: ifUnused), by: parameters.caller)
        try changeQueues(parameters, respond) { [self] manager throws(AdminError) in
            guard manager.report(ofExchange: name, rows: 0..<0) != nil else { throw .missing("exchange", name) }
            manager.delete(exchange: name, ifUnused: ifUnused, permit: permit, completion(respond))
        }
    }

    package func bind(_ parameters: inout Parameters, _ respond: @escaping Responder) throws(AdminError) {
        let binding = try parameters.binding()
        let permit = permit(.bind(binding), by: parameters.caller)
        try changeQueues(parameters, respond) { [self] in
            $0.bind(binding, by: operatorClient, permit: permit, completion(respond))
        }
    }

    func unbind(_ parameters: inout Parameters, _ respond: @escaping Responder) throws(AdminError) {
        let binding = try parameters.binding()
        let permit = permit(.unbind(binding), by: parameters.caller)
        try changeQueues(parameters, respond) { [self] in
            $0.unbind(binding, by: operatorClient, permit: permit, completion(respond))
        }
    }
}

extension Parameters {
    mutating func exchange(type: ExchangeType) throws(AdminError) -> ExchangeDeclaration {
        ExchangeDeclaration(
            name: try qualifiedName(), type: type, isDurable: true, isAutoDelete: false,
            isInternal: try flag("internal"), arguments: try arguments(), owner: caller.owner)
    }

    fileprivate mutating func exchangeType() throws(AdminError) -> ExchangeType {
        let name = try text("type")
        guard let type = ExchangeType.allCases.first(where: { $0.name == name }) else {
            throw .badRequest("'type' is not one of \(ExchangeType.allCases.map(\.name).joined(separator: ", "))")
        }
        return type
    }

    mutating func binding() throws(AdminError) -> BindingRequest {
        let source = try qualifiedName()
        let queue = try shortString("queue")
        let exchange = try shortString("exchange")
        guard let destination = queue ?? exchange, queue == nil || exchange == nil else {
            throw .badRequest("a binding needs either 'queue' or 'exchange'")
        }
        return BindingRequest(
            source: source, target: queue == nil ? .exchange : .queue, destination: destination,
            key: try shortString("key") ?? "", arguments: try arguments())
    }
}
