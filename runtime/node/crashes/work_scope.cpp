#include "runtime/node/crashes/work_scope.hpp"

namespace understudy {

namespace {

// A plain pointer, like work_scope::innermost_.
thread_local const unscoped_work* latest_unscoped_work = nullptr;

/// Keeps `latest_unscoped_work` valid.
struct unscoped_work_owner {
  ~unscoped_work_owner() {
    // exit() destroys the thread's variables first, and must still find the work that has called
    // it.
    if (owned->is_running())
      kept_for_exit = new auto(owned);
    else
      latest_unscoped_work = nullptr;
  }

  static inline std::atomic<const void*> kept_for_exit;
  std::shared_ptr<const unscoped_work> owned;
};

}  // namespace

const thread_work* work_of_this_thread() {
  if (work_scope::innermost_ != nullptr) return work_scope::innermost_;
  const auto* unscoped = latest_unscoped_work;
  return unscoped != nullptr && unscoped->is_running_ ? &unscoped->own_ : nullptr;
}

running_work current_work() {
  const auto* current = work_of_this_thread();
  return current != nullptr ? current->work.with_key() : running_work{};
}

void unscoped_work::begin() {
  // The pointer changes first, so that a signal never finds work that has been released.
  thread_local unscoped_work_owner owner;
  latest_unscoped_work = this;
  owner.owned = shared_from_this();
  recorder_->watch_this_thread();
}

}  // namespace understudy
