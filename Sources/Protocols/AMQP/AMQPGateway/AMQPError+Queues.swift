import HoldfastAMQPMessages
import HoldfastAMQPWire
import HoldfastBroker
import HoldfastBytes
import HoldfastQueues

extension AMQPError {
    init(_ error: QueueError) { self.init(QueueRefusal(error.kind, AMQPProperties.text(for: error))) }

    package init(_ refusal: QueueRefusal) {
        switch refusal.kind {
        case .notFound: self.init(.notFound, refusal.text)
        case .locked: self.init(.resourceLocked, refusal.text)
        case .conflict: self.init(.preconditionFailed, refusal.text)
        case .unsupported: self = .unsupported(refusal.text)
        case .forbidden: self.init(.accessRefused, refusal.text)
        case .notLeading, .unavailable: self.init(.connectionForced, refusal.text)
        }
    }
}
