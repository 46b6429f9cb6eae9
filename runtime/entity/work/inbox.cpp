#include "runtime/entity/work/inbox.hpp"

#include "runtime/entity/work/stored_record.hpp"
#include "runtime/entity/work/stored_work.hpp"

#include <algorithm>

namespace understudy::entities {

inbox::inbox(message::ChannelPosition::Reader stored)
    : last_{stored.getCreatedMillis(), stored.getNumber()},
      handled_count_(stored.getHandledCount()) {
  for (const auto each : stored.getSenders())
    senders_.push_back({each.getProcess(), {each.getCreatedMillis(), each.getNumber()}});
  if (senders_.empty()) senders_.push_back({0, last_});
}

bool inbox::is_duplicate(std::uint32_t process, std::int64_t created_ms,
                         std::uint64_t number) const {
  const position own{created_ms, number};
  const auto found = std::ranges::find(senders_, process, &sender::process);
  return own <= (found != senders_.end() ? found->last : senders_.front().last);
}

void inbox::advance(message::StoredMessage::Reader sent) {
  last_ = {sent.getCreatedMillis(), sent.getNumber()};
  ++handled_count_;
  const auto process = process_of(sent);
  if (process == 0) {
    senders_.front().last = last_;
    return;
  }
  std::erase_if(senders_, [&](const sender& each) { return each.process == process; });
  senders_.push_back({process, last_});
  if (senders_.size() <= 1 + processes_max) return;
  senders_[0].last = std::max(senders_[0].last, senders_[1].last);
  senders_.erase(senders_.begin() + 1);
}

std::string inbox::to_record() const {
  return serialize<message::ChannelPosition>([this](auto stored) {
    stored.setCreatedMillis(last_.first);
    stored.setNumber(last_.second);
    stored.setHandledCount(handled_count_);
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
