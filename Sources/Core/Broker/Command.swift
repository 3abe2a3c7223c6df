import HoldfastBytes

/// A change of the broker's state, stored as an entry of the log. Only the leader proposes commands.
package enum Command: Equatable, Sendable {
    case records(RecordCommand)
    case topics(TopicCommand)
    case producers(ProducerCommand)
    case transactions(TransactionCommand)
    case offsets(OffsetCommand)
    case groups(GroupCommand)
    case access(AccessCommand)
    case accounts(AccountCommand)
    case imports(ImportCommand)
    case rateQuotas(RateQuotaCommand)
    case configuration(ConfigCommand)
    case clock(ClockCommand)
    case queues(QueueCommand)
    case routing(RoutingCommand)
    case virtualHosts(VirtualHostCommand)
    case subscriptions(SubscriptionCommand)
    case backups(BackupCommand)
}
