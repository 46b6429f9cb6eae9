#include "runtime/core/transport/kj_support.hpp"

#include <kj/compat/http.h>

#include <algorithm>
#include <csignal>
#include <mutex>

namespace understudy {

kj::AsyncIoContext start_kj_event_loop() {
  // A write to a closed socket must fail on this thread, instead of ending the process.
  sigset_t blocked;
  ::sigemptyset(&blocked);
  ::sigaddset(&blocked, SIGPIPE);
  ::pthread_sigmask(SIG_BLOCK, &blocked, nullptr);

  // KJ makes the whole process ignore SIGPIPE, but a command such as `kv status | head` relies on
  // the signal to terminate, so restore its handler. The lock keeps another thread from saving KJ's
  // setting as the previous one.
  static std::mutex mutex;
  const std::lock_guard lock{mutex};
  struct sigaction previous {};
  ::sigaction(SIGPIPE, nullptr, &previous);
  const auto restore = kj::defer([&] { ::sigaction(SIGPIPE, &previous, nullptr); });
  return kj::setupAsyncIo();
}

const kj::HttpHeaderTable& kj_header_table() {
  // Never destroyed, because other threads may still use it while the process exits.
  static const auto& table = *new kj::HttpHeaderTable{};
  return table;
}

kj::HttpHeaders kj_headers_of(const http_request& request, const std::string& host) {
  kj::HttpHeaders headers{kj_header_table()};
  const auto is_control = [](unsigned char c) { return c < ' '; };
  for (const auto& [name, value] : request.headers) {
    // KJ only refers to the strings, so the usual value needs no copy.
    if (std::ranges::none_of(value, is_control)) {
      headers.add(name.c_str(), value.c_str());
      continue;
    }
    auto cleaned = kj::heapString(value.data(), value.size());
    std::replace_if(cleaned.begin(), cleaned.end(), is_control, ' ');
    headers.add(name.c_str(), cleaned.cStr());
    headers.takeOwnership(kj::mv(cleaned));
  }

  headers.set(kj::HttpHeaderId::HOST, host.c_str());
  if (request.method == "POST" && !request.headers.contains("Content-Type"))
    headers.set(kj::HttpHeaderId::CONTENT_TYPE, "application/json");
  return headers;
}

http_response make_response_head(unsigned status, const kj::HttpHeaders& headers) {
  http_headers copy;
  headers.forEach([&](kj::StringPtr name, kj::StringPtr value) {
    const auto [at, added] = copy.try_emplace(name.cStr(), value.cStr());
    if (!added) at->second.append(", ").append(value.cStr());
  });
  const auto type = headers.get(kj::HttpHeaderId::CONTENT_TYPE).orDefault("");
  return {static_cast<int>(status), "", type.cStr(), std::move(copy)};
}

kj::Promise<http_response> send_http_request(kj::HttpClient& client, const http_request& request,
                                             const std::string& host,
                                             kj::Own<kj::AsyncInputStream>& body) {
  const auto method = kj::tryParseHttpMethod(request.method.c_str()).orDefault(kj::HttpMethod::GET);
  auto started = client.request(method, encode_target(request).c_str(),
                                kj_headers_of(request, host), request.body.size());

  // Write the body while waiting for the response, and ignore a failed write, because a server may
  // reject a request before reading the body.
  auto writing = kj::evalNow([&]() -> kj::Promise<void> {
    if (request.body.empty()) return kj::READY_NOW;
    return started.body->write(request.body.data(), request.body.size());
  });
  auto background = writing.attach(kj::mv(started.body)).eagerlyEvaluate([](kj::Exception&&) {});

  return started.response
      .then([&body](kj::HttpClient::Response head) {
        body = kj::mv(head.body);
        return make_response_head(head.statusCode, *head.headers);
      })
      .attach(kj::mv(background));
}

}  // namespace understudy
