import HoldfastPorts
import Testing

@testable import HoldfastSystemIO

struct LinkActivityTests {
    @Test func anOpenConnectionWithoutBytesIsNotHeard() {
        var activity = LinkActivity()
        #expect(activity.check(received: 10, sent: 10) == false)
        for _ in 0..<8 {
            #expect(activity.isHeard(received: 10))
            #expect(activity.check(received: 10, sent: 10) == true)
        }
        #expect(!activity.isHeard(received: 10) && activity.isHeard(received: 11))
    }
}
