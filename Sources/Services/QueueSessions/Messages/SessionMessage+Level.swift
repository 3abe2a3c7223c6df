import HoldfastBytes

// These switches have no default, so that a new message does not compile without a level.

extension SessionMessage {
    /// Lowest cluster level at which every node can decode the message.
    package var level: ClusterLevel {
        switch self {
        case .commands(_, let commands, _): commands.reduce(.first) { max($0, $1.level) }
        case .events(_, let events, _): events.reduce(.first) { max($0, $1.level) }
        case .allAttached: .first
        }
    }
}

extension SessionCommand {
    fileprivate var level: ClusterLevel {
        switch self {
        case .operation(_, _, let operation): operation.level
        case .attach, .credit, .forget, .end, .fetched: .first
        }
    }
}

extension ChannelOperation {
    fileprivate var level: ClusterLevel {
        switch self {
        case .request(let request): request.level
        case .publish, .stage, .commit, .rollBack, .settle, .resettle, .limitChannel, .limitConsumers, .close: .first
        }
    }
}

extension QueueRequest {
    fileprivate var level: ClusterLevel {
        switch self {
        case .declareQueue, .inspectQueue, .purge, .deleteQueue, .resumeDeletion, .declareExchange, .inspectExchange,
            .deleteExchange, .bind, .unbind, .consume, .cancel, .get, .sync, .close:
            .first
        }
    }
}

extension SessionEvent {
    fileprivate var level: ClusterLevel {
        switch self {
        case .attached, .expired, .expiredAfter, .committed, .settled, .blocked, .response, .refusal, .deliveries,
            .cancelled, .timedOut:
            .first
        }
    }
}
