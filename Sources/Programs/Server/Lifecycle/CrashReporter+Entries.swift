import HoldfastBroker
import HoldfastNode
import HoldfastSystemIO

extension CrashReporter {
    /// Makes crash reports of the calling thread name the log entry that was being applied, so that an operator can
    /// pass it to `holdfast skip-entry`. Call the returned function with index, term and kind before each entry is
    /// applied, and with index 0 afterwards.
    package static func watchEntries() throws(SystemError) -> ApplyObserver {
        try installForEntries(kindNames: (UInt8.min...UInt8.max).map(Command.name(ofKind:)))
        return { setEntry(index: $0, term: $1, kind: $2) }
    }
}
