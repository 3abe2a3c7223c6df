import Bytes

/// Exchanges and their bindings. A standard exchange, such as `amq.topic`, is stored only from its first binding on.
package struct RoutingTable: Sendable {
    /// Limits for the whole cluster.
    static let maximumExchanges = 100_000
    package static let maximumBindings = 500_000

    /// Sorted by name.
    package private(set) var exchanges: [Exchange] = []
    package private(set) var bindingCount = 0
    /// Log index of the last change.
    private(set) var changedAt: UInt64 = 0

    /// The exchange with this name; nil if there is none. Do not keep it: `apply` would have to copy it.
    package subscript(name: QueueName) -> Exchange? {
        place(of: name).map { exchanges[$0] } ?? ExchangeDeclaration(standard: name).map { Exchange(declaration: $0) }
    }

    /// Auto-delete exchanges that have a binding to `destination`, in the virtual host of `name`.
    package func autoDeleteSources(of destination: Binding.Destination, near name: QueueName) -> [QueueName] {
        exchanges[places(in: name.host)].compactMap {
            $0.declaration.isAutoDelete && $0.bindings.leads(to: destination) ? $0.declaration.name : nil
        }
    }

    /// Positions in `exchanges` of the exchanges of a virtual host.
    package func places(in host: ByteString) -> Range<Int> {
        let start = exchanges.lowerBound { $0.declaration.name.host < host }
        return start..<exchanges.lowerBound { $0.declaration.name.host <= host }
    }

    private func place(of name: QueueName) -> Int? {
        let place = exchanges.lowerBound { $0.declaration.name < name }
        return place < exchanges.count && exchanges[place].declaration.name == name ? place : nil
    }

    mutating func apply(_ command: RoutingCommand, _ directory: TopicDirectory, index: UInt64) -> ApplyResult {
        changedAt = index
        switch command {
        case .declare(let declaration): return self[declaration.name] == nil ? add(declaration) : .done
        case .bind(let source, let binding): return bind(source, binding, directory)
        case .unbind(let source, let binding):
            if let place = place(of: source), exchanges[place].bindings.remove(binding) { bindingCount -= 1 }
        case .delete(let name, let ifUnused):
            guard let place = place(of: name) else { return .done }
            if ifUnused, !exchanges[place].bindings.all.isEmpty { return .refused(.exchangeInUse) }
            bindingCount -= exchanges.remove(at: place).bindings.all.count
            unbindAll(.exchange(name.name), in: name.host, index: index)
        }
        return .done
    }

    mutating func unbindAll(_ destination: Binding.Destination, in host: ByteString, index: UInt64) {
        changedAt = index
        for place in places(in: host) where exchanges[place].bindings.leads(to: destination) {
            bindingCount -= exchanges[place].bindings.removeAll(to: destination)
        }
    }

    private mutating func add(_ declaration: ExchangeDeclaration) -> ApplyResult {
        if exchanges.count >= Self.maximumExchanges {
            return .refused(.tooMany("exchanges", limit: Self.maximumExchanges))
        }
        let place = exchanges.lowerBound { $0.declaration.name < declaration.name }
        exchanges.insert(Exchange(declaration: declaration), at: place)
        return .done
    }

    private mutating func bind(_ source: QueueName, _ binding: Binding, _ directory: TopicDirectory) -> ApplyResult {
        switch binding.destination {
        case .exchange(let name): if self[source.sibling(name)] == nil { return .refused(.unknownExchange) }
        case .queue(let id):
            let queue = UInt32(exactly: id).flatMap(directory.slot).flatMap { directory.topics[$0].queue }
            if queue?.declaration.name.host != source.host { return .refused(.unknownTopic) }
        }
        if bindingCount >= Self.maximumBindings { return .refused(.tooMany("bindings", limit: Self.maximumBindings)) }
        if place(of: source) == nil, let standard = ExchangeDeclaration(standard: source),
            case .refused(let error) = add(standard)
        {
            return .refused(error)
        }
        guard let place = place(of: source) else { return .refused(.unknownExchange) }
        if exchanges[place].bindings.insert(binding) { bindingCount += 1 }
        return .done
    }
}

extension RoutingTable {
    func encode(into snapshot: inout SnapshotWriter) {
        snapshot.writer.write(changedAt, UInt32(exchanges.count))
        for exchange in exchanges {
            snapshot.writer.write(exchange.declaration)
            snapshot.list(exchange.bindings.all)
        }
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        changedAt = try reader.read()
        for _ in 0..<(try reader.uint32()) {
            var exchange = Exchange(declaration: try reader.read())
            for binding in try reader.read() as [Binding] where exchange.bindings.insert(binding) { bindingCount += 1 }
            exchanges.append(exchange)
        }
        guard exchanges.isAscending({ $0.declaration.name < $1.declaration.name }) else {
            throw .badValue("order of exchanges", 0)
        }
    }
}
