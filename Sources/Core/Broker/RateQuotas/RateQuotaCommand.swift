import HoldfastBytes

package enum RateQuotaCommand: Equatable, Sendable {
    /// Changes the quotas of one entity. `changes` must not contain a kind twice.
    case set(RateQuotaEntity, changes: [RateQuotaChange])
}

extension RateQuotaCommand {
    enum Kind: UInt8 {
        case set = 40
    }

    func encode(into writer: inout ByteWriter) {
        switch self {
        case .set(let entity, let changes): writer.command(Kind.set, entity, changes)
        }
    }

    init(_ kind: Kind, from reader: inout ByteReader) throws(DecodeError) {
        self = .set(try reader.read(), changes: try reader.read())
    }
}
