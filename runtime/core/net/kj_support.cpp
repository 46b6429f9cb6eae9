#include "runtime/core/net/kj_support.hpp"

#include <kj/compat/http.h>

#include <csignal>
#include <mutex>

namespace understudy {

// KJ makes the whole process ignore SIGPIPE, but a command such as `kv status | head` relies on the
// signal to terminate.
kj::AsyncIoContext start_kj_event_loop() {
  sigset_t blocked;
  ::sigemptyset(&blocked);
  ::sigaddset(&blocked, SIGPIPE);
  ::pthread_sigmask(SIG_BLOCK, &blocked, nullptr);
  static std::mutex mutex;
  const std::lock_guard lock{mutex};
  struct sigaction previous {};
  ::sigaction(SIGPIPE, nullptr, &previous);
  const auto restore = kj::defer([&] { ::sigaction(SIGPIPE, &previous, nullptr); });
  return kj::setupAsyncIo();
}

const kj::HttpHeaderTable& kj_header_table() {
  static const auto& table = *new kj::HttpHeaderTable{};
  return table;
}

kj::HttpHeaders kj_headers_of(const http_request& request, const std::string& host) {
  kj::HttpHeaders headers{kj_header_table()};
  for (const auto& [name, value] : request.headers) {
    auto text = kj::heapString(value.data(), value.size());
    for (auto& c : text)
      if (static_cast<unsigned char>(c) < 0x20) c = ' ';
    headers.add(kj::heapString(name.c_str()), kj::mv(text));
  }
  headers.set(kj::HttpHeaderId::HOST, kj::heapString(host.c_str()));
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

}  // namespace understudy
