#pragma once
/// The state that a socket thread of an http_server shares with other threads. Used only inside
/// this folder.

#include "runtime/net/http/http_server.hpp"
#include "runtime/posix/socket.hpp"

#include <atomic>
#include <condition_variable>
#include <deque>
#include <map>
#include <mutex>
#include <thread>

namespace understudy {

/// Holds two queues of jobs: one for a socket thread and one for the worker thread. After close(),
/// the queues accept nothing.
class http_mailbox {
 public:
  using job = std::function<void()>;

  /// If `worker` is not null, the jobs for the worker thread go to that mailbox instead.
  explicit http_mailbox(std::shared_ptr<http_mailbox> worker = nullptr);

  /// Queues a job for the socket thread. Only the first job in the queue causes a wake-up.
  void post(job next);
  /// Runs the posted jobs. The calling thread counts as the socket thread.
  void run_posted();
  /// Returns a descriptor that reports an edge-triggered read event for each wake-up.
  int wakeup_descriptor() const { return wakeup_.get(); }
  bool is_socket_thread() const { return socket_thread_ == std::this_thread::get_id(); }

  void post_to_worker(job next);
  /// Queues a job that converts `bytes` bytes. The worker runs such jobs when it has no others.
  void post_conversion(std::size_t bytes, job next);
  /// Runs the worker's jobs on the calling thread until close() is called.
  void run_worker();
  void close();

 private:
  const std::shared_ptr<http_mailbox> worker_;
  owned_socket wakeup_;
  std::atomic<std::thread::id> socket_thread_;
  std::mutex mutex_;
  std::condition_variable worker_has_jobs_;
  std::vector<job> socket_jobs_;
  std::deque<job> worker_jobs_;
  /// Fair queuing: each job is keyed by the value of `converted_bytes_` at which the job would end
  /// if the worker served all jobs in parallel. Small jobs go first, and large jobs do not starve.
  std::multimap<std::uint64_t, std::pair<std::size_t, job>> conversions_;
  std::uint64_t converted_bytes_ = 0;  ///< The sum of a waiting job's equal shares of the work.
  bool closed_ = false;
};

/// Returns the response for a handler that has thrown, or has dropped its reply.
const http_response& internal_error_response();

/// The progress of the response to one request. The handler changes the exchange through an
/// http_reply, from any thread. The connection reads the exchange on the socket thread.
struct http_exchange {
  enum class phase {
    waiting,    ///< The handler has not responded. `response` holds the fallback.
    responded,  ///< `response` is the complete response.
    streaming,  ///< `response` is the start of the response, and the handler adds to `chunks`.
    finished,   ///< The handler has finished the stream.
    aborted,    ///< The handler has dropped the unfinished stream.
    closed      ///< The connection sends nothing more.
  };

  /// Marks the exchange as closed, and notifies the handler of an unfinished stream.
  void close();
  /// Records that the client no longer waits, and calls `on_disconnect` if the handler is at work.
  void abandon();

  std::mutex mutex;  ///< Guards all members except `on_change` and `on_disconnect`.
  phase state = phase::waiting;
  http_response response = internal_error_response();
  std::optional<std::chrono::milliseconds> fallback_timeout;
  bool is_abandoned = false;
  bool is_long_poll = false;
  std::string chunks;
  http_reply::stream_callback on_stream_state;
  /// Wakes the connection. Accessed only on the socket thread.
  std::function<void()> on_change;
  /// See http_reply::on_disconnect(). Accessed only on the socket thread.
  std::function<void()> on_disconnect;
};

}  // namespace understudy
