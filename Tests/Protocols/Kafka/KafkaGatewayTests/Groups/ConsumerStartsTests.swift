import HoldfastBroker
import Testing

@testable import HoldfastKafkaGateway

struct ConsumerStartsTests {
    /// One partition reaches the limit of a partition, and many reach that of the table.
    @Test(arguments: [1, 50] as [UInt32]) func aUserEvictsOnlyItsOwnObservations(partitions: UInt32) {
        var starts = ConsumerStarts(maximumCount: 100)
        let key = PartitionKey(topic: 0, partition: 0)
        let clients = [ConsumerStarts.Client(user: 1, instance: 0), ConsumerStarts.Client(user: 2, instance: 0)]
        for client in clients { starts.onNoOffset(in: key, group: client.user, client: client, round: 0) }
        for number: UInt32 in 3..<300 {
            let other = PartitionKey(topic: 0, partition: number % partitions)
            starts.onNoOffset(in: other, group: UInt64(number), client: clients[1], round: 0)
        }
        let commit = CommittedOffset(key: key, offset: 5)
        let areKept = clients.map { client in
            starts.onFetch(at: 5, in: key, records: (0, 5), client: client)
            return starts.take(for: commit, group: client.user, client: client, mayBeOvertaken: false) != nil
        }
        #expect(areKept == [true, false])
    }
}
