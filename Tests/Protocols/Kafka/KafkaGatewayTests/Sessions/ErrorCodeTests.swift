import HoldfastKafkaWire
import HoldfastTestGateways
import Testing

struct ErrorCodeTests {
    @Test func theCheckFindsACodeThatJavaDoesNotExpect() {
        func found(_ response: some KafkaResponseBody) -> KafkaErrorCode? {
            KafkaErrorCheck.forbiddenCode(in: response, version: 1)
        }
        #expect(
            found(HeartbeatResponse.with { $0.errorCode = .coordinatorLoadInProgress }) == .coordinatorLoadInProgress)
        #expect(found(HeartbeatResponse.with { $0.errorCode = .coordinatorNotAvailable }) == nil)
        var partition = ShareFetchPartition.with { $0.index = 0 }
        partition.errorCode = .policyViolation
        var response = ShareFetchResponse()
        response.topics = [ShareTopic(topicId: .zero, partitions: [partition])]
        #expect(found(response) == .policyViolation)
    }
}
