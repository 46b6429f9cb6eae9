#pragma once
/// One HTTP request that the embedding program passes to its node, and the response on its way
/// back. For a local_http_server, this object takes the place of a client's connection.
///
/// The program pulls the chunks of a stream. The exchange takes new chunks only after the program
/// has read the previous ones, so a slow reader causes the same backpressure as a slow socket.

#include "runtime/core/calls/principal.hpp"
#include "runtime/core/transport/message.hpp"

#include <condition_variable>
#include <functional>
#include <memory>
#include <mutex>

namespace understudy {

/// A request as the program's web server has received it. See served_request.
struct local_request {
  std::string method;
  std::string target;
  std::multimap<std::string, std::string> headers;
  std::string body;
  std::optional<principal> caller;
};

/// Thread-safe. No lock is held during a callback.
class local_exchange {
 public:
  /// Passes a callback to the thread that runs the program's callbacks.
  using executor = std::function<void(std::function<void()>)>;

  explicit local_exchange(executor run) : run_(std::move(run)) {}

  /// Checks and decodes `input` as the node's port would. Responds, and returns nullopt, if the
  /// request is invalid. Call first, and only once.
  std::optional<http_request> parse(local_request input);

  // -- The server's side

  /// Sets the function that tells the server of a cancellation, and of room for more chunks. Adds
  /// `headers` to any response. Call before the program gets the exchange.
  void connect(std::function<void()> wake_server, http_headers headers);
  void wake_server() const { wake_server_(); }
  /// Sets the response, which is complete unless `is_stream` is true. Call exactly once. The
  /// exchange keeps `ticket` until the program takes the response, or cancels.
  void respond(http_response response, bool is_stream = false,
               std::shared_ptr<const void> ticket = {});
  /// Appends `chunks` to the stream. With `is_last`, the stream ends after them.
  void write(std::string chunks, bool is_last);
  /// Returns the size of the chunks that the program has not read.
  std::size_t unread_bytes() const;
  bool is_cancelled() const;

  // -- The program's side. served_exchange documents the functions.

  /// Blocks until there is a response. Returns the response, and true if it starts a stream.
  std::pair<const http_response&, bool> wait();
  /// Runs `callback` on the executor once wait() would not block.
  void when_responded(std::function<void()> callback);
  std::string read();
  void read(std::function<void(std::string)> callback);
  void cancel();

 private:
  /// Wakes the readers, and passes on the callbacks that are due. Unlocks `lock`.
  void notify(std::unique_lock<std::mutex>& lock);
  bool is_readable() const { return !chunks_.empty() || has_ended_ || is_cancelled_; }

  const executor run_;
  bool is_head_ = false;
  bool is_watch_ = false;
  http_headers added_headers_;
  std::function<void()> wake_server_ = [] {};

  mutable std::mutex mutex_;  ///< Guards the members below.
  std::condition_variable changed_;
  std::optional<http_response> response_;  ///< Never changes once it is set.
  std::shared_ptr<const void> ticket_;
  bool is_stream_ = false;
  std::string chunks_;
  bool has_ended_ = false;
  bool is_cancelled_ = false;
  std::function<void()> on_response_;
  std::function<void(std::string)> on_chunks_;
};

}  // namespace understudy
