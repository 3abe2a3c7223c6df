import HoldfastBytes
import HoldfastRocketMQWire

extension RemotingCommand {
    /// Makes a batch acknowledgement of the messages with these values of `POP_CK`, as Java's client does. It merges
    /// the receipts that have the same start offset, time, fifth field and partition.
    package static func batchAck(_ receipts: [ByteString], group: ByteString, topic: ByteString) -> RemotingCommand {
        var merged: [(fields: [ByteString], bits: [UInt8])] = []
        for receipt in receipts {
            let fields = receipt.split(separator: " ")
            let index = merged.firstIndex { other in [0, 1, 4, 6].allSatisfy { other.fields[$0] == fields[$0] } }
            if index == nil { merged.append((fields, [])) }
            let slot = index ?? merged.count - 1
            let bit = (Int(fields[7]) ?? 0) - (Int(fields[0]) ?? 0)
            while merged[slot].bits.count <= bit / 8 { merged[slot].bits.append(0) }
            merged[slot].bits[bit / 8] |= 1 << UInt8(bit % 8)
        }
        let acks = merged.map { fields, bits -> JSONValue in
            let number = { (index: Int) in JSONValue.integer(Int64(fields[index]) ?? 0) }
            return .object([
                ("b", .string(base64(bits))), ("c", .name(group)), ("it", number(2)),
                ("pt", number(1)), ("q", number(6)), ("r", .name(fields[4])), ("rq", number(3)), ("so", number(0)),
                ("t", .name(topic)),
            ])
        }
        return RemotingCommand(.batchAckMessage, body: JSONValue.object([("acks", .array(acks))]).body)
    }

    private static func base64(_ bytes: [UInt8]) -> String {
        let digits = Array("ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/")
        var text = ""
        for start in stride(from: 0, to: bytes.count, by: 3) {
            let part = Array(bytes[start...].prefix(3))
            let value = (part + [0, 0]).prefix(3).reduce(0) { $0 << 8 | Int($1) }
            for place in 0..<4 { text.append(place <= part.count ? digits[(value >> (18 - 6 * place)) & 63] : "=") }
        }
        return text
    }
}
