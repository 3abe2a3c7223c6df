import HoldfastBroker
import HoldfastBytes

extension RestoreProgress {
    static func alarms(in broker: Broker) -> [Document] {
        broker.backups.restores.compactMap { broker.name(ofTopic: $0.topic) }.prefix(5).map {
            [
                "code": "restore-unfinished", "text": "The restore of '\($0)' is not finished.",
                "advice": "If 'holdfast restore-topic' has ended, run it again, or delete the topic or queue.",
            ]
        }
    }
}
