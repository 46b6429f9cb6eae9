#pragma once
/// Takes one request from the handler's call to the end of the response. The exchange_driver has
/// the rules for the fallback, long polls, the backpressure of streams, and the eviction of slow
/// readers. It performs no I/O and reads no clock. Its two transports are a client's socket
/// (http_connection.hpp) and a call of serve() (local_http_server.cpp). Used only inside this
/// folder.

#include "runtime/core/transport/socket.hpp"
#include "runtime/live/net/http/http_server.hpp"
#include "runtime/node/limits/memory_account.hpp"
#include "runtime/node/telemetry/log_limiter.hpp"

#include <atomic>
#include <condition_variable>
#include <deque>
#include <map>
#include <mutex>
#include <thread>

namespace understudy {

/// Holds two queues of work items: one for a socket thread and one for the worker thread. After
/// close(), the queues accept nothing.
class http_mailbox {
 public:
  using item = std::function<void()>;

  /// If `worker` is not null, the work items for the worker thread go to that mailbox instead.
  explicit http_mailbox(std::shared_ptr<http_mailbox> worker = nullptr);

  /// Queues a work item for the socket thread. Only the first work item in the queue causes a
  /// wake-up, and only if it comes from another thread.
  void post(item next);
  /// Returns true if work items wait for run_posted(). The socket thread must not sleep then.
  bool has_posted_items() const { return has_posted_items_; }
  /// Runs the posted work items. The calling thread counts as the socket thread.
  void run_posted();
  /// Returns a descriptor that reports an edge-triggered read event for each wake-up.
  int wakeup_descriptor() const { return wakeup_.get(); }
  bool is_socket_thread() const { return socket_thread_ == std::this_thread::get_id(); }

  void post_to_worker(item next);
  /// Queues a work item that converts `bytes` bytes. The worker runs such work items when it has no
  /// others.
  void post_conversion(std::size_t bytes, item next);
  /// Runs the worker's work items on the calling thread until close() is called.
  void run_worker();
  /// Calls trim_thread_if_due() on the calling thread and on the worker. `node` may be null, and
  /// must otherwise outlive the worker.
  void trim_threads_if_due(const node_context* node);
  void close();

 private:
  const std::shared_ptr<http_mailbox> worker_;
  owned_socket wakeup_;
  std::atomic<std::thread::id> socket_thread_;
  std::mutex mutex_;
  std::condition_variable worker_has_items_;
  std::vector<item> socket_items_;
  std::atomic<bool> has_posted_items_{false};  ///< Changes only under the lock.
  std::deque<item> worker_items_;
  /// Fair queuing: each conversion is keyed by the value of `converted_bytes_` at which it would
  /// end if the worker served all of them in parallel. Small ones go first, and large ones do not
  /// starve.
  std::multimap<std::uint64_t, std::pair<std::size_t, item>> conversions_;
  /// The sum of a waiting conversion's equal shares of the work.
  std::uint64_t converted_bytes_ = 0;
  bool closed_ = false;
};

/// The progress of the response to one request. The handler changes the exchange through an
/// http_reply, from any thread. The exchange_driver reads the exchange on the socket thread.
struct http_exchange {
  enum class phase {
    waiting,    ///< The handler has not responded.
    responded,  ///< `response` is the complete response, or empty if the fallback applies.
    streaming,  ///< `response` is the start of the response, and the handler adds to `chunks`.
    finished,   ///< The handler has finished the stream.
    aborted,    ///< The handler has dropped the unfinished stream.
    closed      ///< The driver sends nothing more.
  };

  std::mutex mutex;  ///< Guards all members except `on_change` and `on_disconnect`.
  phase state = phase::waiting;
  std::optional<http_response> response;
  std::function<http_response()> make_fallback;  ///< Null unless the handler has set one.
  std::optional<std::chrono::milliseconds> fallback_timeout;  ///< Until the driver takes it.
  bool is_abandoned = false;
  bool is_long_poll = false;
  std::string chunks;
  http_reply::stream_callback on_stream_state;
  /// Wakes the driver. Accessed only on the socket thread.
  std::function<void()> on_change;
  /// See http_reply::on_disconnect(). Accessed only on the socket thread.
  std::function<void()> on_disconnect;
  std::shared_ptr<const void> ticket;  ///< See the constructor of exchange_driver.
};

/// The way to one client. Only the socket thread calls the functions.
class exchange_transport {
 public:
  /// Arranges a call of exchange_driver::advance(), after this function has returned.
  virtual void wake() = 0;
  /// Makes room for a stream, or for a long poll. Returns the response if there is no room.
  virtual std::optional<http_response> admit_long_lived() = 0;
  virtual void send_response(http_response response) = 0;
  /// Sends the head of a stream. Returns false if the client wants only the head.
  virtual bool start_stream(http_response head) = 0;
  /// Appends `chunks` to the stream, which goes on only if `state` is `streaming`.
  virtual void send_chunks(std::string chunks, http_exchange::phase state) = 0;
  /// Returns the memory of the output that the client has not taken yet.
  virtual std::size_t unsent_bytes() const = 0;

 protected:
  ~exchange_transport() = default;
};

/// Bounds the memory of one kind of buffer that a server holds for its clients, such as the output
/// that they have not taken. Thread-safe.
class buffer_account {
 public:
  /// One client.
  struct holder {
    /// Ends the client's exchange. Runs at most once, on any thread and with the mutex held.
    std::function<void()> evict;
    std::string user = {};  ///< May change only between two requests.
    std::size_t bytes = 0;
    bool is_evicted = false;
  };
  using limit_function = std::function<std::size_t(const memory_claim&)>;

  /// `content` names the buffers in the log. `node` may be null.
  buffer_account(const node_context* node, memory_use use, limit_function limit,
                 const char* content)
      : node_(node), limit_(std::move(limit)), content_(content), memory_(node, use) {}

  /// Records that `client` holds `bytes`, and evicts the largest holders beyond the limit. A holder
  /// must stay in place until it has reported 0 bytes.
  void set(holder& client, std::size_t bytes);

 private:
  void record(holder& client, std::size_t bytes);

  const node_context* const node_;
  const limit_function limit_;
  const char* const content_;
  std::mutex mutex_;  ///< Guards the members below, and the holders.
  memory_claim memory_;
  log_limiter logged_;
  std::set<holder*> holders_;  ///< Only those that hold any bytes.
};

class exchange_driver {
 public:
  /// The first three arguments must outlive the driver. `ticket` lives until both the driver and
  /// the handler have dropped the request.
  exchange_driver(exchange_transport& transport, buffer_account& outputs,
                  buffer_account::holder& client, std::shared_ptr<const void> ticket = {});
  ~exchange_driver();

  /// Calls the handler. Call advance() next.
  void start(const http_server::handler& on_request, http_request&& request,
             std::shared_ptr<http_mailbox> mailbox);
  /// Passes on what the handler has provided. Call after a wake-up, at due_at(), when the client
  /// has taken output, and when the client has closed its sending side (`has_input_ended`).
  void advance(time_point now, bool has_input_ended = false);
  /// Ends the exchange with what the handler has provided so far: the response, the rest of the
  /// stream, or the fallback. A handler sets a fallback before it starts any work, so the client
  /// gets `rejection` if there is none.
  void cut_short(http_response rejection);

  time_point due_at() const { return stage_ == stage::waiting ? due_at_ : time_point::max(); }
  bool is_streaming() const { return stage_ == stage::streaming; }
  /// Returns true once the transport has got the whole response.
  bool has_ended() const { return stage_ == stage::ended; }

 private:
  enum class stage { waiting, streaming, ended };
  using phase = http_exchange::phase;

  void await_response(time_point now, bool has_input_ended);
  /// Returns the size of the chunks that are held back.
  std::size_t forward_chunks(bool is_cut_short);
  /// Records that the client no longer waits, and tells the handler if it is at work.
  void abandon();
  void end();

  exchange_transport& transport_;
  buffer_account& outputs_;
  buffer_account::holder& client_;
  const std::shared_ptr<http_exchange> exchange_ = std::make_shared<http_exchange>();
  stage stage_ = stage::waiting;
  time_point abandon_at_ = time_point::max();  ///< Applies once the client's input has ended.
  time_point fallback_at_ = time_point::max();
  time_point due_at_ = time_point::max();
  std::size_t counted_bytes_ = 0;
};

}  // namespace understudy
