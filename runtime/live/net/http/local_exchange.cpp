#include "runtime/live/net/http/local_exchange.hpp"

#include "runtime/core/strings.hpp"
#include "runtime/core/transport/entity_path.hpp"
#include "runtime/live/net/http/origin_check.hpp"
#include "runtime/live/net/http/request_parser.hpp"

#include <algorithm>
#include <utility>

namespace understudy {

namespace {

/// Passes the head of `input` to `parser`, as the node's port would. Returns the response if the
/// request is invalid.
std::optional<http_response> parse_head(const local_request& input, request_parser& parser) {
  // HTTP/1.1 would need the header Host, which a request of HTTP/2 lacks.
  auto head = input.method + ' ' + input.target + " HTTP/1.0\r\n";
  std::ptrdiff_t lines = 1;
  for (const auto& [name, value] : input.headers) {
    // The program's server has already decoded the body, and the pseudo-headers of HTTP/2.
    const bool is_framing = equals_ignoring_case(name, "Content-Length") ||
                            equals_ignoring_case(name, "Transfer-Encoding");
    if (name.starts_with(':') || is_framing) continue;

    // The program often passes on all headers, so these come from the end user.
    if (equals_ignoring_case(name, caller_header) || equals_ignoring_case(name, groups_header))
      return caller_header_refusal(name);

    // The parser would split such a name at the colon, and so read another header.
    if (name.find(':') != name.npos) return http_error(400, "a header is malformed");
    head.append(name).append(": ").append(value).append("\r\n");
    ++lines;
  }

  // A further line break would let the end user inject a header.
  if (std::ranges::count(head, '\n') != lines)
    return http_error(400, "the URL or a header contains a line break");

  head += "Content-Length: " + std::to_string(input.body.size()) + "\r\n\r\n";
  std::string_view rest = head;
  return parser.parse_head(rest) ? std::nullopt : parser.rejection;
}

}  // namespace

std::optional<http_request> local_exchange::parse(local_request input) {
  const auto refuse = [this](http_response response) {
    respond(std::move(response));
    return std::nullopt;
  };
  is_head_ = input.method == "HEAD";
  const auto parser = request_parser::create();
  if (auto refusal = parse_head(input, *parser)) return refuse(std::move(*refusal));

  // The program has authenticated its client, so the client's credentials mean nothing here.
  auto request = std::move(parser->request);
  request.body = std::move(input.body);
  request.peer = "program";
  request.is_from_program = true;
  request.headers.erase("Authorization");
  if (input.caller)
    if (const auto valid = validate_principal(*input.caller); !valid)
      return refuse(http_error(400, valid.error().text));
  request.end_user = std::move(input.caller);
  is_watch_ = parser->is_watch;
  return request;
}

// -- The server's side

void local_exchange::connect(std::function<void()> wake_server, http_headers headers) {
  wake_server_ = std::move(wake_server);
  added_headers_ = std::move(headers);
}

void local_exchange::respond(http_response response, bool is_stream,
                             std::shared_ptr<const void> ticket) {
  adapt_to_browser(response, added_headers_, is_watch_);
  if (is_head_) response.body.clear();

  std::unique_lock lock{mutex_};
  response_ = std::move(response);
  if (!is_cancelled_) ticket_ = std::move(ticket);
  is_stream_ = is_stream && !is_head_;

  // The response to HEAD has no body, so its stream is cancelled at once.
  if (is_stream && is_head_) is_cancelled_ = true;
  has_ended_ = !is_stream_;
  notify(lock);
}

void local_exchange::write(std::string chunks, bool is_last) {
  std::unique_lock lock{mutex_};
  if (!is_cancelled_) chunks_ = chunks_.empty() ? std::move(chunks) : chunks_ + chunks;
  has_ended_ |= is_last;
  notify(lock);
}

std::size_t local_exchange::unread_bytes() const {
  const std::lock_guard lock{mutex_};
  return chunks_.size();
}

bool local_exchange::is_cancelled() const {
  const std::lock_guard lock{mutex_};
  return is_cancelled_;
}

void local_exchange::notify(std::unique_lock<std::mutex>& lock) {
  // Take the callbacks that are due under the lock, so that each runs only once.
  decltype(on_response_) on_response;
  if (response_) on_response = std::exchange(on_response_, nullptr);
  decltype(on_chunks_) on_chunks;
  if (is_readable()) on_chunks = std::exchange(on_chunks_, nullptr);
  std::string chunks;
  if (on_chunks) chunks = std::exchange(chunks_, {});
  lock.unlock();

  changed_.notify_all();
  if (on_response) run_(std::move(on_response));
  // The chunks that were taken have left room for more.
  if (!chunks.empty()) wake_server_();
  if (on_chunks)
    run_([callback = std::move(on_chunks), taken = std::move(chunks)]() mutable {
      callback(std::move(taken));
    });
}

// -- The program's side

std::pair<const http_response&, bool> local_exchange::wait() {
  std::unique_lock lock{mutex_};
  changed_.wait(lock, [this] { return response_.has_value(); });
  // The program has the response now, so it no longer counts against the node's memory.
  ticket_.reset();
  return {*response_, is_stream_};
}

void local_exchange::when_responded(std::function<void()> callback) {
  std::unique_lock lock{mutex_};
  // After the swap, a previous callback is destroyed without the lock.
  on_response_.swap(callback);
  notify(lock);
}

std::string local_exchange::read() {
  std::unique_lock lock{mutex_};
  changed_.wait(lock, [this] { return is_readable(); });
  auto chunks = std::exchange(chunks_, {});
  lock.unlock();
  // The chunks that were taken have left room for more.
  if (!chunks.empty()) wake_server_();
  return chunks;
}

void local_exchange::read(std::function<void(std::string)> callback) {
  std::unique_lock lock{mutex_};
  on_chunks_.swap(callback);
  notify(lock);
}

void local_exchange::cancel() {
  std::unique_lock lock{mutex_};
  const bool was_running = !is_cancelled_ && !has_ended_;
  is_cancelled_ = true;
  std::string{}.swap(chunks_);
  ticket_.reset();
  notify(lock);

  // The server must tell the handler that nobody waits any more.
  if (was_running) wake_server_();
}

}  // namespace understudy
