#include "runtime/net/http/local_exchange.hpp"

#include "runtime/net/http/entity_path.hpp"
#include "runtime/net/http/request_filter.hpp"

#include <algorithm>
#include <utility>

namespace understudy {

namespace {

/// Returns the response with which the node's port would refuse the head of `input`.
std::optional<http_response> check_head(const local_request& input) {
  auto head = input.method + ' ' + input.target + " HTTP/1.1\r\n";
  std::ptrdiff_t lines = 1;
  for (const auto& [name, value] : input.headers) {
    // The program's server has already decoded the body.
    if (equals_ignoring_case(name, "Content-Length") ||
        equals_ignoring_case(name, "Transfer-Encoding"))
      continue;
    // The program often passes on all headers, so these come from the end user.
    if (equals_ignoring_case(name, caller_header) || equals_ignoring_case(name, groups_header))
      return http_failure(403, "rejected", "notPermitted",
                          "the server determines the caller; omit the header " + name);
    head.append(name).append(": ").append(value).append("\r\n");
    ++lines;
  }
  if (std::ranges::count(head, '\n') != lines)
    return http_error(400, "the URL or a header contains a line break");
  request_filter filter;
  filter.feed(head + "Content-Length: " + std::to_string(input.body.size()) + "\r\n\r\n");
  return filter.rejection();
}

}  // namespace

std::optional<http_request> local_exchange::parse(local_request input) {
  const auto refuse = [this](http_response response) {
    respond(std::move(response));
    return std::nullopt;
  };
  is_head_ = input.method == "HEAD";
  if (auto refusal = check_head(input)) return refuse(std::move(*refusal));
  http_request request{.method = is_head_ ? "GET" : input.method,
                       .path = {},
                       .body = std::move(input.body),
                       .peer = "program",
                       .is_from_program = true};
  for (const auto& [name, value] : input.headers)
    if (const auto [at, is_new] = request.headers.try_emplace(name, value); !is_new)
      at->second.append(", ").append(value);
  request.headers.erase("Authorization");
  if (request.method != "POST" && !request.body.empty()) request.body = "...";
  if (!decode_target(input.target.c_str(), request))
    return refuse(http_error(400, "the URL is malformed"));
  if (input.caller)
    if (const auto named = name_caller(request, *input.caller); !named)
      return refuse(http_error(400, named.error().text));
  is_watch_ = input.method == "GET" && is_service_request(request) && accepts_event_stream(request);
  return request;
}

// -- The server's side

void local_exchange::connect(std::function<void()> wake_server, http_headers headers) {
  wake_server_ = std::move(wake_server);
  added_headers_ = std::move(headers);
}

void local_exchange::respond(http_response response, bool is_stream,
                             std::shared_ptr<const void> ticket) {
  if (is_watch_ && response.status == 503) response = stale_stream_response(response.body);
  response.headers.insert(added_headers_.begin(), added_headers_.end());
  if (is_head_) response.body.clear();
  std::unique_lock lock{mutex_};
  response_ = std::move(response);
  if (!is_cancelled_) ticket_ = std::move(ticket);
  is_stream_ = is_stream && !is_head_;
  is_cancelled_ |= is_stream && is_head_;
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
  auto on_response = response_ ? std::exchange(on_response_, nullptr) : nullptr;
  auto on_chunks = is_readable() ? std::exchange(on_chunks_, nullptr) : nullptr;
  auto chunks = on_chunks ? std::exchange(chunks_, {}) : std::string{};
  lock.unlock();
  changed_.notify_all();
  if (on_response) run_(std::move(on_response));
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
  ticket_.reset();
  return {*response_, is_stream_};
}

void local_exchange::when_responded(std::function<void()> callback) {
  std::unique_lock lock{mutex_};
  on_response_.swap(callback);
  notify(lock);
}

std::string local_exchange::read() {
  std::unique_lock lock{mutex_};
  changed_.wait(lock, [this] { return is_readable(); });
  auto chunks = std::exchange(chunks_, {});
  lock.unlock();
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
  const bool was_running = !std::exchange(is_cancelled_, true) && !has_ended_;
  std::string{}.swap(chunks_);
  ticket_.reset();
  notify(lock);
  if (was_running) wake_server_();
}

}  // namespace understudy
