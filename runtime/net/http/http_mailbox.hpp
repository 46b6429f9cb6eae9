#pragma once
/// Passes HTTP responses from any thread to the server's socket thread, the only thread that
/// accesses the connections. Used only inside http_server.

#include "runtime/net/http/http_server.hpp"
#include "runtime/net/http/request_reader.hpp"
#include "runtime/net/socket.hpp"

#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

namespace understudy {

http_response http_error(int code, const std::string& text);

/// The state of one client connection, from the accept to the end of the response.
struct http_connection {
  /// The progress of a connection. In `closing`, the response has been sent, and further input is
  /// read and discarded. Closing earlier would cause a TCP reset, which could make the client lose
  /// the response.
  enum class phase { reading, waiting, responding, closing, closed };
  /// How long the server waits for the client to send or receive more bytes.
  static constexpr std::chrono::milliseconds progress_timeout{5000};

  owned_socket socket;
  std::chrono::steady_clock::time_point deadline;
  phase state = phase::reading;
  request_reader reader;
  std::size_t body_size = 0;  ///< The size of the request body, in the phase `waiting`.
  http_response fallback = http_error(500, "internal error");
  std::string out;
  std::size_t sent = 0;

  std::size_t buffered_bytes() const { return reader.body_size() + body_size + out.size(); }
  /// Sets the response for this connection. Later calls have no effect.
  void respond(const http_response& response);
};

/// Holds two queues: responses for the socket thread, and long jobs for the worker thread. After
/// close(), the queues accept nothing.
struct http_mailbox : std::enable_shared_from_this<http_mailbox> {
  using change = std::function<void(http_connection&)>;

  http_reply reply_to(std::uint64_t connection);

  void post(std::uint64_t connection, change update);
  std::vector<std::pair<std::uint64_t, change>> take_changes();
  /// Returns a descriptor that becomes readable when take_changes() has something to return.
  int wakeup_descriptor() const { return bell_.get(); }
  void wake() const;

  void add_job(std::function<void()> job);
  /// Runs the queued jobs on the calling thread until close() is called.
  void run_jobs();
  void close();

 private:
  owned_socket bell_ = make_bell();
  static owned_socket make_bell();
  std::mutex mutex_;
  std::condition_variable filled_;
  std::vector<std::pair<std::uint64_t, change>> changes_;
  std::deque<std::function<void()>> jobs_;
  bool closed_ = false;
};

}  // namespace understudy
