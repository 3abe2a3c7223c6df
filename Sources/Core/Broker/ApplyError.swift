import HoldfastBytes

/// Reason why a log entry cannot be applied. This is a defect in the program: checksums have ruled out damage. The node
/// must stop, or its state would differ from the other nodes.
package enum ApplyError: Error, Equatable, Sendable {
    case undecodable(index: UInt64, DecodeError)
    /// The entry's index is not above the last applied index. Each entry must be applied once, in order.
    case outOfOrder(index: UInt64, applied: UInt64)
}

extension ApplyError: CustomStringConvertible {
    package var description: String {
        switch self {
        case .undecodable(let index, let reason): "entry \(index) cannot be decoded: \(reason)"
        case .outOfOrder(let index, let applied): "entry \(index) after entry \(applied) was applied"
        }
    }
}
