#include "actors/replica/change_feed.hpp"

#include "actors/replica/snapshots/snapshot_export.hpp"
#include "runtime/service/execute.hpp"

#include <stdexcept>
#include <utility>

namespace understudy {

change_feed::change_feed(node_ptr node, std::string service, partition_id partition,
                         commit_hook hook, std::unique_ptr<committed_records> records)
    : node_(std::move(node)),
      service_(std::move(service)),
      partition_(partition),
      hook_(std::move(hook)),
      records_(std::move(records)) {}

void change_feed::publish(std::span<const record_change> changes) {
  if (suspended_ || changes.empty()) return;
  if (const auto running = export_.lock())
    for (const auto& each : changes) running->on_changed(each.key);
  call_hook(/*is_reset=*/false, changes);
}

void change_feed::suspend() {
  suspended_ = true;
  cancel_export("the records were replaced during the export; try again");
}

void change_feed::resume() {
  if (std::exchange(suspended_, false)) call_hook(/*is_reset=*/true, {});
}

/// Converts the hook's exceptions, because the dispatcher would mistake a kj::Exception for a
/// malformed message and let the replica continue.
void change_feed::call_hook(bool is_reset, std::span<const record_change> changes) const try {
  if (hook_) hook_({*node_, service_, partition_, is_reset, changes, *records_});
} catch (...) {
  throw std::runtime_error{"the commit hook failed: " + rejection_from_exception().text};
}

void change_feed::start_export(node_actor& owner, const export_snapshot& request) {
  const auto name = group_name(service_, partition_);
  if (suspended_)
    return request.completion->finish(
        failure{errc::unreachable, "the replica of " + name + " is catching up; try again"});
  if (const auto running = export_.lock(); running && !running->is_finished())
    return request.completion->finish(
        failure{errc::overloaded, "another export of " + name + " is running; try again"});
  const auto started = std::make_shared<snapshot_export>(owner, *records_, request);
  export_ = started;
  started->start(export_label(service_, partition_));
}

void change_feed::cancel_export(const std::string& reason) {
  if (const auto running = export_.lock()) running->finish(failure{errc::unreachable, reason});
}

}  // namespace understudy
