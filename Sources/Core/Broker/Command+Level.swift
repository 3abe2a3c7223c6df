import HoldfastBytes

extension Command {
    /// Returns an error if the command needs a higher level than `level`: some nodes may be unable to apply it.
    package func refusal(at level: ClusterLevel) -> BrokerError? {
        let needed: ClusterLevel =
            switch self {
            case .testMark: .test
            default: .first
            }
        return needed > level ? .levelTooLow(needed: needed, current: level) : nil
    }
}
