#include "tests/support/manual_node.hpp"

#include "runtime/node/telemetry/telemetry.hpp"

#include <caf/send.hpp>

#include <algorithm>

namespace understudy::test {

void manual_clock::after(duration delay, caf::actor receiver, task work) {
  timers_.emplace(now_ + std::max(delay, duration{0}),
                  std::pair{std::move(receiver), std::move(work)});
}

time_point manual_clock::next_deadline(time_point limit) const {
  return timers_.empty() ? limit : std::min(limit, timers_.begin()->first);
}

void manual_clock::advance_to(time_point time) {
  now_ = std::max(now_, time);
  while (!timers_.empty() && timers_.begin()->first <= now_) {
    auto due = timers_.extract(timers_.begin());
    caf::anon_send(due.mapped().first, std::move(due.mapped().second));
  }
}

void recording_log::write(severity level, std::string_view message,
                          std::initializer_list<log_field> fields) {
  line entry{level, std::string{message}, {}};
  for (const auto& field : fields) entry.fields.emplace(field.name, field.value);
  lines.push_back(std::move(entry));
}

std::vector<recording_log::line> recording_log::matching(std::string_view message) const {
  std::vector<line> found;
  std::copy_if(lines.begin(), lines.end(), std::back_inserter(found),
               [&](const line& l) { return l.message == message; });
  return found;
}

std::vector<recording_log::line> recording_log::matching(severity level) const {
  std::vector<line> found;
  std::copy_if(lines.begin(), lines.end(), std::back_inserter(found),
               [&](const line& l) { return l.level == level; });
  return found;
}

void queued_executor::run_one() {
  auto next = std::move(items_.front());
  items_.pop_front();
  next.item();
  caf::anon_send(next.receiver, std::move(next.callback));
}

manual_node::manual_node(const std::string& name) {
  auto context = std::make_shared<node_context>();
  context->cluster = "test";
  context->name = name;
  context->id = node_id_of(name);
  context->incarnation = 1;
  context->views->publish(
      {.nodes = {{node_id_of("a"), "a"}, {node_id_of("b"), "b"}, {node_id_of("c"), "c"}}});
  context->ports.clock = clock_;
  context->ports.random = random_;
  context->ports.log = log_;
  context->ports.network = network_;
  context->ports.executor = executor_;
  context->telemetry = std::make_shared<telemetry>(clock_, context->metrics);
  node_ = std::move(context);
}

manual_node::~manual_node() {
  clock_->drop_timers();
  executor_->drop_items();
}

void manual_node::advance(duration length) {
  const auto end = now() + length;
  run();
  while (now() < end) {
    clock_->advance_to(clock_->next_deadline(end));
    run();
  }
}

}  // namespace understudy::test
