#include "actors/singleton/pending_requests.hpp"

namespace understudy::singletons {

namespace {
/// The number of timeouts without an announcement after which a lower epoch is accepted.
constexpr int stale_epoch_timeouts = 5;
}  // namespace

// -- instance_locator

instance_locator::change instance_locator::observe(const instance_address& instance, bool live,
                                                   time_point now) {
  const bool same = instance == newest_;
  if (!same) {
    const auto since_contact = now - last_contact_;
    if (instance.epoch == newest_.epoch && live_ && since_contact < timeout_) return change::none;
    // A lower epoch usually indicates a delayed message. After a long time without announcements,
    // accept the lower epoch, because the higher epoch may have been lost in a disk failure.
    if (instance.epoch < newest_.epoch && since_contact < timeout_ * stale_epoch_timeouts)
      return change::none;
    // Adopt the instance even if its first announcement reports that the instance has stopped.
    newest_ = instance;
    live_ = false;
  }
  if (!live) {
    const bool was_live = std::exchange(live_, false);
    return was_live || !same ? change::stopped : change::none;
  }
  last_contact_ = now;
  const bool was_live = std::exchange(live_, true);
  return was_live ? change::none : change::started;
}

void instance_locator::mark_stopped(std::uint64_t instance) {
  if (newest_.instance == instance) live_ = false;
}

instance_address instance_locator::live_instance(time_point now) const {
  return live_ && now - last_contact_ < timeout_ ? newest_ : instance_address{};
}

// -- pending_requests

void pending_requests::add(request_sequence sequence, time_point deadline) {
  requests_[sequence].deadline = deadline;
}

std::vector<request_sequence> pending_requests::unsent() const {
  std::vector<request_sequence> found;
  for (const auto& [sequence, r] : requests_)
    if (!r.instance) found.push_back(sequence);
  return found;
}

std::vector<request_sequence> pending_requests::sent_to(std::uint64_t instance) const {
  std::vector<request_sequence> found;
  for (const auto& [sequence, r] : requests_)
    if (r.instance && r.instance->instance == instance) found.push_back(sequence);
  return found;
}

void pending_requests::mark_sent(request_sequence sequence, const instance_address& to,
                                 time_point now) {
  auto& r = requests_.at(sequence);
  r.instance = to;
  r.sent_at = now;
  ++r.attempts;
}

pending_requests::reply_action pending_requests::on_reply(request_sequence sequence,
                                                          std::uint64_t instance,
                                                          message::SingletonOutcome outcome) {
  const auto it = requests_.find(sequence);
  if (it == requests_.end()) return reply_action::ignore;
  auto& r = it->second;
  if (!r.instance || r.instance->instance != instance) return reply_action::ignore;
  if (outcome != message::SingletonOutcome::NOT_ACCEPTED) return reply_action::complete;
  const auto deadline = r.deadline;
  r = {};
  r.deadline = deadline;
  return reply_action::requeue;
}

pending_requests::timeouts pending_requests::check_timeouts(
    time_point now, const instance_address& newest,
    const std::function<bool(node_id)>& is_running) {
  timeouts found;
  for (auto& [sequence, r] : requests_) {
    if (now >= r.deadline) {
      (r.instance ? found.unknown : found.rejected).push_back(sequence);
      continue;
    }
    if (!r.instance) continue;
    if (!(*r.instance == newest) && !r.replaced_at) r.replaced_at = now;
    if (r.replaced_at && now - *r.replaced_at >= options_.failover_grace &&
        !is_running(r.instance->manager.node))
      found.unknown.push_back(sequence);
    else if (now - r.sent_at >= options_.retry_interval * r.attempts)
      found.resend.push_back(sequence);
  }
  return found;
}

std::vector<std::pair<request_sequence, bool>> pending_requests::all() const {
  std::vector<std::pair<request_sequence, bool>> found;
  for (const auto& [sequence, r] : requests_) found.emplace_back(sequence, r.instance.has_value());
  return found;
}

request_sequence pending_requests::first_open(request_sequence next) const {
  return requests_.empty() ? next : requests_.begin()->first;
}

}  // namespace understudy::singletons
