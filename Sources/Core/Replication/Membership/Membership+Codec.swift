import HoldfastBytes
import HoldfastRaft

/// Byte layout: voter count u16, voters u32 each, learner count u16, learners u32 each, `isShrinking` u8.
extension Membership {
    /// `isMigrated` selects the layout of commit 0e4bb64e, which lacks `isShrinking`.
    init(reading reader: inout ByteReader, isMigrated: Bool = false) throws(DecodeError) {
        let voters = try Self.members(&reader)
        self.init(
            voters: voters, learners: try Self.members(&reader), isShrinking: isMigrated ? false : try reader.flag())
    }

    static func members(_ reader: inout ByteReader) throws(DecodeError) -> [MemberID] {
        let count = Int(try reader.uint16())
        try reader.requireElements(count, minimumSize: 4)
        var members: [MemberID] = []
        for _ in 0..<count { members.append(try reader.uint32()) }
        return members
    }

    static func encode(_ members: [MemberID], into writer: inout ByteWriter) {
        writer.uint16(UInt16(members.count))
        for member in members { writer.uint32(member) }
    }

    func encode(into writer: inout ByteWriter) {
        Self.encode(voters, into: &writer)
        Self.encode(learners, into: &writer)
        writer.uint8(isShrinking ? 1 : 0)
    }
}
