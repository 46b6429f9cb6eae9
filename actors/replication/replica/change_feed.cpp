#include "actors/replication/replica/change_feed.hpp"

#include "actors/replication/replica/snapshots/snapshot_export.hpp"
#include "runtime/service/execute.hpp"

#include <stdexcept>
#include <utility>

namespace understudy {

namespace {

/// The empty records that the hook sees when the replica has been deleted.
class deleted_records final : public committed_records {
 public:
  record_bytes get(std::string_view) const override { return std::nullopt; }
  std::uint32_t scan(std::uint32_t, scan_budget&, const record_callback&) const override {
    return 0;
  }
};

}  // namespace

void report_deletion(const node_context& node, std::string_view service, partition_id partition,
                     const commit_hook& hook) try {
  if (hook)
    hook({node, service, partition, /*is_reset=*/true, {}, deleted_records{}, /*is_deleted=*/true});
} catch (...) {
  node.ports.log->write(
      severity::error, "commit_hook_failed",
      {{"service", group_name(service, partition)}, {"reason", rejection_from_exception().text}});
}

change_feed::change_feed(node_ptr node, std::string service, partition_id partition,
                         commit_hook hook, std::unique_ptr<committed_records> records)
    : node_(std::move(node)),
      service_(std::move(service)),
      partition_(partition),
      hook_(std::move(hook)),
      records_(std::move(records)) {}

void change_feed::before_change(std::string_view key) {
  if (const auto running = export_.lock()) running->before_change(*records_, key);
}

void change_feed::before_clear() {
  cancel_export("all records were erased during the backup");
}

void change_feed::publish(std::span<const record_change> changes) {
  if (!suspended_ && !changes.empty()) call_hook(/*is_reset=*/false, changes);
}

void change_feed::suspend() {
  suspended_ = true;
  cancel_export("the replica has replaced its records during the backup");
}

void change_feed::resume() {
  if (!suspended_) return;
  suspended_ = false;

  // The hook has missed changes, and must read the records anew.
  call_hook(/*is_reset=*/true, {});
}

/// An exception of the hook restarts the replica, with a reason that names the hook.
void change_feed::call_hook(bool is_reset, std::span<const record_change> changes) const try {
  if (hook_) hook_({*node_, service_, partition_, is_reset, changes, *records_});
} catch (...) {
  const auto cause = rejection_from_exception().text;
  node_->ports.observer->on_exception("the hook on_commit", cause);
  throw std::runtime_error{"the commit hook failed: " + cause};
}

void change_feed::start_export(const std::shared_ptr<snapshot_export>& snapshot) {
  cancel_export("another backup has started");
  export_ = snapshot;
}

result<std::string> change_feed::read_export(snapshot_export& snapshot) {
  // A feed that has not started this export has not saved the old values for it.
  if (export_.lock().get() != &snapshot)
    snapshot.fail({errc::unreachable, "the replica has restarted during the backup; try again"});
  return snapshot.read_chunk(*records_);
}

void change_feed::cancel_export(const std::string& reason) {
  const auto running = export_.lock();
  export_.reset();
  if (running) running->fail({errc::unreachable, reason + "; try again"});
}

}  // namespace understudy
