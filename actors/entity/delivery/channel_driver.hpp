#pragma once
/// Delivers the messages of one partition. For each channel, the driver *fetches* a batch from the
/// sender, *delivers* it to the receiver, and then *acknowledges* it, which erases it at the
/// sender.

#include "actors/entity/delivery/backlog_meter.hpp"
#include "actors/entity/delivery/relay_pacer.hpp"
#include "actors/entity/work/stored_work.hpp"

namespace understudy::entities {

/// The time for which delivered messages stay in the outbox, so that one log entry erases many.
inline constexpr duration relay_acknowledge_delay = 200ms;
inline constexpr std::uint64_t messages_per_fetch_min = 8;
inline constexpr std::uint64_t messages_per_fetch_max = 1024;
/// Limits the relay's pending requests. Each pair of partitions can have a channel, so without a
/// limit the relay could fill the gateway, which it shares with the clients. The gateway would then
/// reject the relay's whole batch, at every retry.
inline constexpr std::size_t channel_requests_max = 4096;

/// The delivery on one channel.
struct channel_progress : relay_round {
  /// The last message that the receiver has handled and that the sender may still store.
  std::optional<message_position> delivered;
  bool is_acknowledging = false;  ///< True while a request that erases messages is in flight.
  /// The number of messages in the next batch. The receiver handles only as many as fit into the
  /// time of one request, so a larger batch would copy the rest again and again.
  std::uint64_t fetch_count = messages_per_fetch_max;
  std::uint64_t newest_number = 0;  ///< The channel's last message when the running batch started.
  backlog_meter meter;
};

/// Returns the entity type that waits for the delivery of `sent`, or an empty string.
inline std::string awaiting_entity(message::StoredMessage::Reader sent) {
  if (is_answer(sent)) return sent.getReceiver().getName();
  return sent.getWantsAnswer() ? sent.getSender().getName().cStr() : "";
}

class channel_driver : driver_context {
 public:
  explicit channel_driver(const driver_context& context) : driver_context(context) {}

  /// Starts the next batch of each channel that has messages and no batch in flight.
  void start() {
    // Work on a copy, because the rounds below use the index themselves.
    std::vector<std::pair<std::string, channel_backlog>> backlogs;
    owner_.index.with(partition_, [&](const partition_work& work) {
      backlogs.assign(work.channels.begin(), work.channels.end());
    });
    const auto limit =
        std::min<std::uint64_t>(detail::service_access::outbox_bytes_max(owner_.definition),
                                actor_.node().entity_host->batch_bytes());
    const auto small_backlog_bytes = limit / 4;

    for (const auto& [channel, backlog] : backlogs) {
      auto& progress = channels_[channel];
      // A small backlog is erased later, many batches at once. A large one is erased before each
      // batch, because delivered messages still count toward the outbox's limit, and hold up
      // fan-outs. With several writers, each batch is fetched, which also erases the previous one.
      const bool is_small =
          backlog.bytes < small_backlog_bytes && backlog.count <= messages_per_fetch_max;
      const bool may_acknowledge_later = !owner_.is_multi_writer && is_small;
      if (may_acknowledge_later && progress.delivered) schedule_acknowledgement();
      if (may_acknowledge_later && progress.delivered == backlog.last) continue;
      if (!has_room_for_request() || !pacer_.try_start(progress)) continue;

      // Take the messages that the commit hook has left in the index, or else read them.
      progress.newest_number = backlog.last.number;
      const auto messages =
          owner_.index.next_messages(partition_, channel, progress.delivered, progress.fetch_count,
                                     actor_.node().entity_host->batch_bytes());
      if (may_acknowledge_later && !messages.empty())
        deliver(channel, messages);
      else
        fetch_messages(channel);
    }
  }

  /// Forgets the empty channels, and reports the stuck ones. Call once per second.
  void tick(bool is_driving) {
    owner_.index.with(partition_, [&](const partition_work& work) {
      std::erase_if(channels_, [&](const auto& each) {
        return !each.second.is_running && !work.channels.contains(each.first);
      });
    });
    for (auto& [channel, round] : channels_)
      if (is_stuck(round, is_driving))
        client_.report_stuck("the messages from " + group() + " to " +
                             channel_name::parse(channel).group() + " make no progress");
  }

 private:
  /// Returns true if a channel may submit a request now. Otherwise arranges a later pass.
  bool has_room_for_request() {
    if (client_.pending_count() < channel_requests_max) return true;
    pacer_.wake_at(actor_.now() + relay_retry_delay);
    return false;
  }

  /// Erases the delivered messages of all channels of the partition in one later log entry.
  void schedule_acknowledgement() {
    acknowledgement_timer_.start_unless_running(actor_, relay_acknowledge_delay, [this] {
      for (const auto& [channel, progress] : channels_)
        if (progress.delivered && !progress.is_acknowledging && has_room_for_request())
          acknowledge(channel);
    });
  }

  /// Erases the messages of `channel` that its receiver has handled.
  void acknowledge(const std::string& channel) {
    auto& progress = channels_.at(channel);
    progress.is_acknowledging = true;
    const auto delivered = progress.delivered;
    client_.submit(
        partition_,
        [&](auto request) {
          auto erased = request.initAcknowledge();
          erased.setChannel(channel);
          if (!delivered) return;
          erased.getThrough().setCreatedMillis(delivered->created_ms);
          erased.getThrough().setNumber(delivered->number);
        },
        [this, channel, delivered](const outbox_reply* reply) {
          // tick() may have forgotten the channel meanwhile.
          const auto found = channels_.find(channel);
          if (found == channels_.end()) return;
          found->second.is_acknowledging = false;
          // If further messages were delivered meanwhile, they need another acknowledgement.
          if (reply && found->second.delivered == delivered) found->second.delivered.reset();
          if (found->second.delivered) pacer_.wake_at(actor_.now());
        });
  }

  /// Erases the delivered messages and fetches the next ones. Both requests share a batch, so their
  /// outcomes arrive in order. Even without a delivery, the first request moves the channel's head
  /// past messages that are missing.
  void fetch_messages(const std::string& channel) {
    auto& progress = channels_.at(channel);
    const auto delivered = progress.delivered;
    acknowledge(channel);
    client_.fetch(
        partition_,
        [&](auto request) {
          request.setFetchMessages(channel);
          request.setFetchCountMax(static_cast<std::uint16_t>(progress.fetch_count));
        },
        [this, channel, had_delivered = delivered.has_value()](const outbox_reply* reply) {
          auto& fetching = channels_.at(channel);
          // If erasing has failed, the fetched messages are old.
          if (reply == nullptr || fetching.delivered)
            return pacer_.end(fetching, relay_retry_delay);

          std::vector<capnp::Data::Reader> messages;
          for (const auto each : (*reply)->getRecords()) messages.push_back(each);
          if (messages.empty())
            pacer_.end(fetching, had_delivered ? 0ms : relay_retry_delay);
          else
            deliver(channel, messages);
        });
  }

  /// Sends one batch of `channel` to its receiver.
  void deliver(const std::string& channel, const std::vector<capnp::Data::Reader>& messages) {
    const auto to = channel_name::parse(channel);
    const auto first_number = stored_message(messages[0])->getNumber();
    const stored_message last{messages.back()};

    // The sender erases what was delivered, so a failover must not undo the delivery.
    submit_options options;
    options.acknowledge = acknowledgement::quorum;
    client_.submit_to(
        to.service, to.partition, options,
        [&](auto request) {
          auto delivery = request.initDeliver();
          delivery.setSource(channel_name{owner_.name(), partition_, to.writer}.text());
          delivery.setMessages(kj::arrayPtr(messages.data(), messages.size()));
        },
        [this, channel, first_number, entity = awaiting_entity(*stored_message{messages[0]}),
         last_number = last->getNumber()](const outbox_reply* reply) {
          if (reply == nullptr)
            pacer_.end_after_failure(channels_.at(channel));
          else
            on_delivered(channel, first_number, last_number, entity, **reply);
        });
  }

  /// Handles the receiver's reply to the messages from `first_number` to `last_number`. `entity` is
  /// the awaiting_entity() of the first of them.
  void on_delivered(const std::string& channel, std::uint64_t first_number,
                    std::uint64_t last_number, const std::string& entity,
                    message::OutboxReply::Reader reply) {
    auto& progress = channels_.at(channel);
    // `through` is the last message that the receiver has handled, or has the number 0.
    const auto through = reply.getThrough();
    const auto handled = std::max(through.getNumber() + 1, first_number) - first_number;

    // The next batch may be twice as large as what has fitted into one request at the receiver.
    const bool has_handled_all = through.getNumber() == last_number;
    const auto fitted = has_handled_all ? progress.fetch_count : handled;
    progress.fetch_count = std::clamp(2 * fitted, messages_per_fetch_min, messages_per_fetch_max);
    if (reply.getIsPostponed()) return pacer_.end(progress, relay_retry_delay);

    // Messages that wait behind a blocked one are no sign of an overload.
    const auto waiting =
        std::max(progress.newest_number, through.getNumber()) - through.getNumber();
    owner_.index.with(partition_, [&](partition_work& work) {
      progress.meter.on_progress(
          channel,
          {.done = handled, .waiting = reply.hasBlocked() ? 0 : waiting, .awaiting_entity = entity},
          actor_.now(), actor_.node().timing.request_timeout, work.admission);
    });

    // Remember what the next acknowledgement may erase.
    if (through.getNumber() > 0) {
      progress.delivered = {through.getCreatedMillis(), through.getNumber()};
      progress.stuck_for = {};
    }

    const bool is_urgent = waiting > 0 || !entity.empty() || reply.getHasCausedWork();
    if (reply.hasBlocked())
      pacer_.end(progress, relay_blocked_delay);
    else if (is_urgent)
      pacer_.end(progress, 0ms);
    else
      pacer_.end_and_linger(progress);
  }

  std::map<std::string, channel_progress> channels_;
  timer acknowledgement_timer_;
};

}  // namespace understudy::entities
