import HoldfastBytes
import Testing

@testable import HoldfastBroker

struct TokenUsersTests {
    @Test func theOldestUsersMakeRoom() {
        let groups = UserGroups([ByteString([UInt8](repeating: 65, count: TokenUsers.maximumBytes / 4))])
        var users = TokenUsers()
        for (index, name) in (["b", "a", "c", "b", "d"] as [ByteString]).enumerated() {
            users.set(groups, of: name, index: UInt64(index))
        }
        #expect(["a", "b", "c", "d"].map { users.groups(of: $0) == groups } == [false, true, true, true])
    }
}
