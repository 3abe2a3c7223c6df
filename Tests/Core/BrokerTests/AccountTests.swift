import HoldfastBytes
import Testing

@testable import HoldfastBroker

struct AccountTests {
    private var leader = Leader()

    private mutating func setPassword(_ number: UInt8) throws {
        let bytes = ByteSlice([number])
        try leader.run(.accounts(.set(user: "u", tags: ["t"], salt: bytes, hash: PasswordHash(.sha256, bytes: bytes))))
    }

    private func credential(_ number: UInt8) -> ScramCredential {
        let bytes = ByteSlice([number])
        return ScramCredential(salt: bytes, iterations: 8192, storedKey: bytes, serverKey: bytes)
    }

    @Test mutating func aLateFirstLoginDoesNotRestoreAnOldPassword() throws {
        try setPassword(1)
        try setPassword(2)
        try leader.reload()
        for number: UInt8 in [1, 2, 1] {
            try leader.run(.accounts(.completeCredentials(user: "u", [credential(number), credential(number)])))
        }
        try setPassword(2)
        #expect(leader.broker.users.entries.map(\.credential) == [credential(2), credential(2)])
        try leader.run(.access(.setCredential(user: "u", .sha512, credential(3))))
        #expect(leader.broker.users.entries.map(\.credential) == [credential(3)])
        #expect(leader.broker.accounts["u"] == Account(name: "u", tags: ["t"]))
    }

    @Test mutating func aSnapshotKeepsPermissionsAndTheRestOfAnImport() throws {
        let permission = VirtualHostPermission(user: "u", host: "/", configure: "c", write: "w", read: "")
        try setPassword(1)
        try leader.run(.accounts(.setPermission(permission)))
        try leader.run(.imports(.begin(number: 1, steps: 3, plan: ByteSlice([1, 2, 3]))))
        try leader.run(.imports(.advance(steps: 1, bytes: 1, failures: ["f"])))
        try leader.reload()
        let state = leader.broker.lastImport
        #expect(state.plan.array == [2, 3] && state.remaining == 2 && state.failure == "f")
        #expect(leader.broker.preview(.imports(.begin(number: 2, steps: 0, plan: .empty))) != .done)
        #expect(leader.broker.accounts.permissions == [permission])
    }
}
