#pragma once
/// Lets other threads answer requests, although only the server's thread touches the connections.
/// Used only inside http_server.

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

/// A client, from its connection to the end of its answer.
struct http_connection {
  /// closing: the answer is sent. What the client still sends is read and dropped: to close before
  /// would reset the connection, and the reset overtakes the answer.
  enum class phase { reading, waiting, responding, closing, closed };
  /// For what the client must do next: send or take some bytes.
  static constexpr std::chrono::milliseconds progress_timeout{5000};

  owned_socket socket;
  std::chrono::steady_clock::time_point deadline;
  phase state = phase::reading;
  request_reader reader;
  std::size_t body_size = 0;  ///< waiting: of the request
  http_response fallback = http_error(500, "internal error");
  std::string out;
  std::size_t sent = 0;

  std::size_t buffered_bytes() const { return reader.body_size() + body_size + out.size(); }
  /// Only the first counts.
  void respond(const http_response& response);
};

/// Two queues: answers for the thread that has the connections, and jobs that this thread leaves to
/// the working thread. Once closed, it takes nothing more.
struct http_mailbox : std::enable_shared_from_this<http_mailbox> {
  using change = std::function<void(http_connection&)>;

  http_reply reply_to(std::uint64_t connection);

  void post(std::uint64_t connection, change update);
  std::vector<std::pair<std::uint64_t, change>> take_changes();
  /// Readable when there is something to take.
  int wakeup_descriptor() const { return bell_.get(); }
  void wake() const;

  void add_job(std::function<void()> job);
  /// Runs jobs until it is closed.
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
