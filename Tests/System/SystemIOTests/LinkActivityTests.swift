import HoldfastPorts
import Testing

@testable import HoldfastSystemIO

struct LinkActivityTests {
    @Test func anOpenConnectionWithoutBytesIsUnreachable() {
        var activity = LinkActivity()
        #expect(activity.check(received: 10, sent: 10) == false)
        for _ in 0..<8 {
            #expect(activity.isReachable(received: 10))
            #expect(activity.check(received: 10, sent: 10) == true)
        }
        #expect(!activity.isReachable(received: 10) && activity.isReachable(received: 11))
    }
}
