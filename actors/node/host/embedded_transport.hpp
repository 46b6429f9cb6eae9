#pragma once
/// Carries the calls and watches of a program's threads to its embedded node, and the results back.
///
///   any thread --queue--> host actor, on the event loop --batch--> the thread of the callbacks
///
/// The host is an ordinary actor of the node, and is replaced when the node starts again. The
/// transport itself knows every pending call, and so can complete them even if a handler blocks the
/// event loop.

#include <understudy/plain_actor.hpp>

#include "actors/admin/status/admin_actor.hpp"

#include <condition_variable>
#include <map>
#include <mutex>
#include <set>
#include <thread>

namespace understudy {

class embedded_transport final : public detail::call_transport,
                                 public std::enable_shared_from_this<embedded_transport> {
 public:
  using error_logger = std::function<void(const std::string&)>;

  /// `entity_classes` has the receiver_info::class_id of each entity type.
  embedded_transport(std::set<std::string> entity_classes, error_logger log_error)
      : entity_classes_(std::move(entity_classes)), log_error_(std::move(log_error)) {}

  std::shared_ptr<detail::call_state> start_call(detail::call_request request) override;
  void start_watch(std::shared_ptr<detail::watch_state> watch) override;

  /// Returns the host, for the actors of the node's `app`. `services` decide the readiness.
  app_actor make_host(std::vector<reported_service> services);
  /// Returns the reason why the node is not ready, or an empty string. Blocks for up to 2 s.
  std::string find_unready_reason();
  /// Completes the pending calls, and rejects all later calls with `reason`.
  void close(const std::string& reason);

  /// Runs the callbacks on the calling thread, until end_callbacks().
  void run_callbacks();
  /// Queues `callback`. Does nothing after end_callbacks().
  void post_callback(std::function<void()> callback);
  /// Like post_callback(), but runs `callback` on the calling thread after end_callbacks().
  void post_or_run(std::function<void()> callback);
  /// Throws std::logic_error on the threads that must not wait for the node.
  void check_may_block() const;
  /// Makes run_callbacks() return once the queued callbacks have run. Call after close().
  void end_callbacks();
  bool is_on_event_loop() const { return std::this_thread::get_id() == loop_thread_; }
  bool is_in_callback() const { return std::this_thread::get_id() == callback_thread_; }

 private:
  class host;
  class program_subscription;
  struct program_watch;
  struct pending_call {
    std::shared_ptr<detail::call_state> state;
    std::size_t bytes = 0;
    bool is_read = false;
    std::string resumed;
  };
  using numbered_outcomes = std::vector<std::pair<std::uint64_t, call_outcome>>;

  void detach(std::unique_lock<std::mutex>& lock);
  void complete(numbered_outcomes& outcomes);
  void run_guarded(const std::function<void()>& callback) const;
  void log_unchecked_failure(const std::string& call, const call_outcome& failed);
  void post_to_host(local_message message);

  const std::set<std::string> entity_classes_;
  const error_logger log_error_;
  std::atomic<std::thread::id> loop_thread_;
  std::atomic<std::thread::id> callback_thread_;
  std::atomic<std::uint64_t> unchecked_failures_{0};

  std::mutex mutex_;  ///< Guards the members below. Never held during a callback.
  caf::actor host_;   ///< Null while the node takes no calls.
  bool is_closed_ = false;
  std::string refusal_;  ///< The reason of close().
  std::uint64_t last_call_ = 0;
  std::map<std::uint64_t, pending_call> pending_;
  std::size_t pending_bytes_ = 0;
  /// The last of the pending calls, which the host has not taken yet.
  std::vector<std::pair<std::uint64_t, detail::call_request>> waiting_;
  std::vector<std::shared_ptr<program_watch>> watches_;
  std::vector<std::function<void()>> callbacks_;
  std::condition_variable has_callbacks_;
  bool are_callbacks_ending_ = false;
};

}  // namespace understudy
