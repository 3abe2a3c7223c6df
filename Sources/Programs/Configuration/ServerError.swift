import HoldfastNode
import HoldfastPorts
import HoldfastSystemIO

package enum ServerError: Error, CustomStringConvertible {
    case system(SystemError)
    case disk(DiskError)
    /// Error of the node. `data` is its data directory, to which the paths in the error are relative.
    case node(NodeError, data: String)
    case configuration(ConfigurationError)
    /// A node without peers cannot recover from damage in its log. The string gives the reason.
    case damage(String)

    package var description: String {
        switch self {
        case .system(let error): "\(error)"
        case .disk(let failure) where failure.isMissing:
            "data: \(failure.path) does not exist; check the path and that its disk is mounted "
                + "('holdfast help format' explains how to prepare a new directory)"
        case .disk(let failure): "\(failure)"
        case .node(let fault, let data): "\(data): \(fault)"
        case .configuration(let error): "\(error)"
        case .damage(let reason): reason
        }
    }
}
