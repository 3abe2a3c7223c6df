import HoldfastBytes
import HoldfastPorts
import HoldfastSystemIO
import Testing

@testable import HoldfastClientSockets
@testable import HoldfastConfiguration
@testable import HoldfastListeners

/// Messages for the mistakes that operators make most often.
@Suite struct MessageTests {
    @Test(
        arguments: [
            (1_195_725_856, false, "an HTTP client connected to the Kafka port"),
            (369_295_617, false, "a TLS client connected to the plain port"),
            (-1, false, "frame length -1 is not between 1 and 104857600"),
            // Only the first frame can be the start of another protocol.
            (1_195_725_856, true, "frame length 1195725856 is not between 1 and 104857600"),
        ] as [(Int32, Bool, String)])
    func clientsOfOtherProtocolsAreNamed(_ length: Int32, _ hasReceived: Bool, _ expected: String) {
        let reason = CloseReason.badFrame(.badLength(length, limit: 104_857_600))
        #expect(GatewayConnection.describe(reason, hasReceived: hasReceived, protocolName: "Kafka") == expected)
    }

    @Test func aLowLimitOfOpenFilesIsNamedWithTheOneNeeded() {
        let few = ClientListeners.clientLimit(wanted: 10_000, openFiles: 20_000, securePorts: 1)
        #expect(few.limit == 3_333)
        let expected =
            "limited to 3,333 clients, not 10,000: raise the open file limit from 20,000 to 60,000 (ulimit -n)"
        #expect(few.warning == expected)
        let enough = ClientListeners.clientLimit(wanted: 10_000, openFiles: 60_000, securePorts: 1)
        #expect(enough.limit == 10_000 && enough.warning == nil)
    }

    @Test func aMissingDataDirectoryIsNamed() {
        let failure = DiskError(operation: "opening", path: "/data", errno: 2, reason: "No such file or directory")
        #expect(ServerError.disk(failure).description.hasPrefix("data: /data does not exist; "))
    }
}
