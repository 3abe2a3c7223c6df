import HoldfastBroker
import HoldfastLogStore

/// Called before a command is decoded and applied, and with index 0 afterwards. A report of a crash can thus name the
/// entry. `kind` is `Command.kind(of:)`.
package typealias ApplyObserver = (_ index: UInt64, _ term: UInt64, _ kind: UInt8) -> Void

extension LogEntry {
    /// Kind of the entry's command; see `Command.kind(of:)`.
    package var commandKind: UInt8 { payload.isEmpty ? 0 : Command.kind(of: payload[0]) }
}
