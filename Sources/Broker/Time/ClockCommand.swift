import HoldfastBytes

/// Commands by which the leader reports whether its clock is right. Times are in milliseconds since 1970.
package enum ClockCommand: Equatable, Sendable {
    /// The leader's clock is not behind those of the other nodes. Unconfirmed timestamps are raised to the given time.
    case confirm(Int64)
    /// The leader's clock is too slow. It was last verified at `since`. All later timestamps are unconfirmed.
    case reportSkew(since: Int64)
}

extension ClockCommand {
    enum Kind: UInt8 {
        case confirm = 21
        case reportSkew = 22
    }

    func encode(into writer: inout ByteWriter) {
        switch self {
        case .confirm(let time): writer.command(Kind.confirm, time)
        case .reportSkew(let time): writer.command(Kind.reportSkew, time)
        }
    }

    init(_ kind: Kind, from reader: inout ByteReader) throws(DecodeError) {
        let time: Int64 = try reader.read()
        if time < 0 { throw .badValue("time", time) }
        self = kind == .confirm ? .confirm(time) : .reportSkew(since: time)
    }
}
