#include "actors/entity/work/inbox.hpp"

#include "actors/entity/work/stored_record.hpp"
#include "actors/entity/work/stored_work.hpp"

#include <algorithm>

namespace understudy::entities {

inbox::inbox(message::ChannelPosition::Reader stored)
    : last_{stored.getCreatedMillis(), stored.getNumber()},
      handled_count_(stored.getHandledCount()) {
  for (const auto each : stored.getSenders())
    senders_.push_back({each.getProcess(), {each.getCreatedMillis(), each.getNumber()}});

  // A record without a list has one position for all processes.
  if (senders_.empty()) senders_.push_back({0, last_});
}

bool inbox::is_duplicate(std::uint32_t process, std::int64_t created_ms,
                         std::uint64_t number) const {
  const position own{created_ms, number};

  // A process without a position of its own is compared with the shared one.
  const auto found = std::ranges::find(senders_, process, &sender::process);
  const auto& handled = found != senders_.end() ? found->last : senders_.front().last;
  return own <= handled;
}

void inbox::advance(message::StoredMessage::Reader sent) {
  last_ = {sent.getCreatedMillis(), sent.getNumber()};
  ++handled_count_;

  // A message that names no process advances the shared position.
  const auto process = process_of(sent);
  if (process == 0) {
    senders_.front().last = last_;
    return;
  }

  // Make the process the most recent one.
  std::erase_if(senders_, [&](const sender& each) { return each.process == process; });
  senders_.push_back({process, last_});

  // If there are too many, the oldest process merges into the shared position.
  if (senders_.size() <= 1 + processes_max) return;
  senders_[0].last = std::max(senders_[0].last, senders_[1].last);
  senders_.erase(senders_.begin() + 1);
}

std::string inbox::to_record() const {
  return serialize<message::ChannelPosition>([this](auto stored) {
    stored.setCreatedMillis(last_.first);
    stored.setNumber(last_.second);
    stored.setHandledCount(handled_count_);

    // The shared position alone equals `last_`, and so needs no list.
    if (senders_.size() == 1) return;
    auto listed = stored.initSenders(static_cast<unsigned>(senders_.size()));
    for (unsigned i = 0; i < listed.size(); ++i) {
      listed[i].setProcess(senders_[i].process);
      listed[i].setCreatedMillis(senders_[i].last.first);
      listed[i].setNumber(senders_[i].last.second);
    }
  });
}

}  // namespace understudy::entities
