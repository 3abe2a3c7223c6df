import HoldfastAdminCore
import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastQueues

extension Doctor {
    /// Finds the settings that ask for more copies than the cluster has voters. Each element covers at most one topic.
    func cappedCopyFindings(_ manager: QueueManager) -> AnySequence<[Finding]> {
        let voters = replica.membership.configuredVoterCount
        let usual = broker.configs.minimumInsyncReplicas
        let finding = { (setting: String, minimum: Int, subject: Alarm.Subject?) -> [Finding] in
            guard minimum > voters else { return [] }
            let copies = voters == 1 ? "1 copy" : "\(voters) copies"
            let text = "\(setting) is \(minimum), but messages are acknowledged with \(copies), one on each voter."
            let fix = "Add voters with 'holdfast cluster add', or lower the setting to match."
            return [Finding(code: .cappedCopies, subject: subject, text: text, fix: fix)]
        }
        var general = finding("The cluster's min.insync.replicas", usual, nil)
        if let policy = manager.policy(whereMinimumCopies: { $0 > voters }), let minimum = policy.minimumCopies {
            general += finding("The min-insync-replicas of a policy", minimum, nil)
        }
        let ofTopics = Array(broker.topicNumbers).lazy.map { [self] number -> [Finding] in
            let settings = broker.settings(ofTopic: number)
            guard !settings.isQueue, settings.minimumInsyncReplicas != usual, let name = broker.name(ofTopic: number)
            else { return [] }
            let subject = Alarm.Subject(kind: .topic, name: name)
            return finding("The min.insync.replicas of the \(subject.label)", settings.minimumInsyncReplicas, subject)
        }
        return AnySequence([AnySequence([general]), AnySequence(ofTopics)].joined())
    }
}
