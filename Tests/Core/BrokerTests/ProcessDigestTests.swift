import HoldfastTestSupport
import HoldfastTestTiers
import Testing

@testable import HoldfastBroker

/// The digest at the end of a random log.
func randomLogDigest(seed: UInt64) throws -> UInt64 {
    let log = try RandomLog(seed: seed, steps: 400)
    return log.leader.broker.digest()
}

/// Swift seeds hashing anew in each process. If the state depended on it, replicas would diverge.
struct ProcessDigestTests {
    @Test(.slow, arguments: 0..<2) func sameLogSameDigestInOtherProcesses(_: Int) async throws {
        let child = try await #require(processExitsWith: .success, observing: [\.standardOutputContent]) {
            print(try randomLogDigest(seed: 77), "holdfast".hashValue, terminator: "")
        }
        let words = String(decoding: child.standardOutputContent, as: UTF8.self).split(separator: " ")
        let own = try randomLogDigest(seed: 77)
        try #require(words.count == 2)
        #expect(UInt64(words[0]) == own)
        // Equal hashes would mean equal seeds, and the test would prove nothing.
        #expect(try #require(Int(words[1])) != "holdfast".hashValue)
        #expect(try randomLogDigest(seed: 78) != own)
    }
}
