#pragma once
/// The thread of understudy::client, and the bounded queue through which other threads hand calls
/// and watches to that thread.
///
/// Each accepted call is completed exactly once, on the client's thread. At most 64 calls run at a
/// time, each on its own connection, and 256 more that only wait for a late reply. The other calls
/// wait in order of arrival. All calls have the same timeout, so a waiting call never expires
/// before a running call.

#include "runtime/client/call_runner.hpp"
#include "runtime/core/transport/socket.hpp"

#include <future>
#include <list>
#include <map>
#include <mutex>
#include <thread>

namespace understudy::outside {

class client_thread final : public detail::call_transport,
                            public std::enable_shared_from_this<client_thread> {
 public:
  /// Throws std::system_error if the process has no file descriptor left.
  explicit client_thread(cluster_access access);

  /// Starts the thread, which keeps this object alive until stop().
  void start();
  /// Makes the thread complete all calls and exit. Waits for the exit, unless a callback calls
  /// stop().
  void stop();

  std::shared_ptr<detail::call_state> start_call(detail::call_request request) override;
  void start_watch(std::shared_ptr<detail::watch_state> watch) override;

 private:
  struct pending_call {
    call_runner runner;
    std::size_t bytes;
    kj::TimePoint deadline;
    std::shared_ptr<detail::call_state> state;
    std::promise<void> completed;
    bool is_accepted = false;
    std::uint64_t number = 0;  ///< Tells equal deadlines apart. 0 without a timeout of its own.
  };
  using call_list = std::list<std::unique_ptr<pending_call>>;

  /// Returns true in a child of fork(), which has a copy of this object, but not its thread.
  bool is_forked() const;
  void run();
  void run_event_loop();
  kj::Promise<void> serve(kj::AsyncInputStream& wakeups, node_pool& pool, kj::TaskSet& tasks);
  void start_waiting_calls(node_pool& pool, kj::TaskSet& tasks);
  /// Rejects the waiting calls whose own timeout has passed. Resolves when the next one does.
  kj::Promise<void> expire_waiting_calls(kj::Timer& timer);
  void complete(pending_call& call, call_outcome result) const;
  /// Queues an error for report_queued_errors(). Any thread may call this.
  void queue_error(std::string error);
  void report_queued_errors();
  void wake() const;

  const cluster_access access_;
  const owned_socket wakeup_;  ///< An eventfd.
  std::thread thread_;
  const pid_t process_;
  detail::failure_reporter report_unchecked_failure_;  ///< Set by start().

  // Only the client's thread uses these members.
  call_list running_;
  std::size_t accepted_count_ = 0;  ///< The running calls that wait for a late reply.
  std::uint64_t wakeup_count_ = 0;

  std::mutex mutex_;  ///< Guards the members below. Never held during a callback.
  call_list waiting_;
  std::size_t waiting_bytes_ = 0;
  /// The waiting calls with a timeout of their own, which may end before the calls ahead of them.
  std::map<std::pair<kj::TimePoint, std::uint64_t>, call_list::iterator> deadlines_;
  std::uint64_t last_number_ = 0;
  std::vector<std::shared_ptr<detail::watch_state>> new_watches_;
  /// The watches that count towards the limit, including `new_watches_`.
  std::vector<std::shared_ptr<detail::watch_state>> watches_;
  std::vector<std::string> errors_;  ///< For client_options::on_error.
  bool is_stopping_ = false;
};

}  // namespace understudy::outside
