// curl_transport::exchange(), at the end of the file, runs one request on the calling thread:
// 1. curl_library loads libcurl, once for the process.
// 2. take_connection() finds an idle connection to the URL's origin, or makes a new one. libcurl
//    keeps its connections in a "multi handle", so each curl_connection is one such handle.
// 3. curl_transfer sets the options, and drives libcurl until the response is complete.
// 4. If the server has left the connection open, it returns to the idle ones.

#include "runtime/live/net/http/curl_transport.hpp"

#include <understudy/service.hpp>

#include "runtime/core/transport/socket.hpp"
#include "runtime/live/net/descriptor_budget.hpp"

#include <curl/curl.h>
#include <dlfcn.h>

#include <array>
#include <cstdlib>
#include <shared_mutex>

namespace understudy {

/// One of libcurl's multi handles, whose connection cache holds at most one connection.
struct curl_connection {
  std::string origin;  ///< The URL up to its path, which includes any user name and password.
  std::unique_ptr<CURLM, CURLMcode (*)(CURLM*)> multi;
  int socket = -1;  ///< The connection that the last request has left open, if any.
  /// Parsing the bundle of all roots costs each connection some 50 ms and 800 kB, whereas OpenSSL
  /// reads only one root from the directory. But a root may be only in the bundle, as when
  /// Kubernetes mounts one. The bundle is therefore used after a verification has failed without
  /// it.
  bool uses_bundle = false;
};

namespace {

/// The functions of libcurl. The only instance is never destroyed, because the thread of an effect
/// may still run while the process exits.
class curl_library {
  static void* open() {
    if (void* opened = ::dlopen("libcurl.so.4", RTLD_NOW)) return opened;
    throw std::runtime_error{"cannot load libcurl.so.4; install the package libcurl4"};
  }
  template <class Function>
  Function* find(const char* name) const {
    if (void* found = ::dlsym(handle_, name)) return reinterpret_cast<Function*>(found);
    throw std::runtime_error{std::string{"libcurl lacks "} + name + "; install a newer libcurl"};
  }

  void* handle_ = open();

 public:
  /// Loads the library at the first call. After a failure, the next call tries again.
  static curl_library& instance() {
    static auto* const loaded = new curl_library;
    return *loaded;
  }

#define UNDERSTUDY_CURL(name) \
  decltype(curl_##name)* const name = find<decltype(curl_##name)>("curl_" #name)
  UNDERSTUDY_CURL(global_init);
  UNDERSTUDY_CURL(easy_init);
  UNDERSTUDY_CURL(easy_setopt);
  UNDERSTUDY_CURL(easy_getinfo);
  UNDERSTUDY_CURL(easy_nextheader);
  UNDERSTUDY_CURL(easy_strerror);
  UNDERSTUDY_CURL(easy_cleanup);
  UNDERSTUDY_CURL(slist_append);
  UNDERSTUDY_CURL(slist_free_all);
  UNDERSTUDY_CURL(multi_init);
  UNDERSTUDY_CURL(multi_setopt);
  UNDERSTUDY_CURL(multi_add_handle);
  UNDERSTUDY_CURL(multi_perform);
  UNDERSTUDY_CURL(multi_poll);
  UNDERSTUDY_CURL(multi_wakeup);
  UNDERSTUDY_CURL(multi_info_read);
  UNDERSTUDY_CURL(multi_cleanup);
#undef UNDERSTUDY_CURL

  std::stop_source exiting;        ///< Stopped when the process exits.
  std::shared_timed_mutex in_use;  ///< Each transfer holds a shared lock.

 private:
  curl_library() {
    if (global_init(CURL_GLOBAL_DEFAULT) != CURLE_OK)
      throw std::runtime_error{"cannot initialize libcurl"};
    // OpenSSL frees its state in an exit handler, which would crash a running transfer. This
    // handler is registered later, so it runs first, and ends the transfers.
    std::atexit([] {
      instance().exiting.request_stop();
      if (instance().in_use.try_lock_for(std::chrono::seconds{1})) instance().in_use.unlock();
    });
  }
};

/// The server's certificate was refused, so nothing was sent.
struct unverified_server : std::runtime_error {
  using runtime_error::runtime_error;
};

/// One request and its response.
class curl_transfer {
 public:
  curl_transfer(const curl_library& curl, const http::request& request, curl_connection& connection,
                std::chrono::milliseconds timeout)
      : curl_(curl), request_(request), connection_(connection) {
    if (!multi_ || !easy_) throw std::runtime_error{"libcurl lacks memory or file descriptors"};
    check(curl_.multi_setopt(multi_, CURLMOPT_MAXCONNECTS, 1L));
    set_request();
    set_limits(timeout);
  }

  http::response run(const std::stop_token& stop) {
    // A stop request interrupts the wait for the socket, so that the loop below sees it at once.
    const auto wake = [this] { curl_.multi_wakeup(multi_); };
    const std::stop_callback on_stop{stop, wake};
    const std::stop_callback on_exit{curl_.exiting.get_token(), wake};

    // Let libcurl work whenever the socket is ready, until the transfer has ended.
    constexpr int poll_timeout_ms = 1000;
    check(curl_.multi_add_handle(multi_, easy_.get()));
    for (;;) {
      if (stop.stop_requested() || curl_.exiting.stop_requested())
        throw std::runtime_error{"the effect was stopped"};
      int running = 0;
      check(curl_.multi_perform(multi_, &running));
      if (running == 0) return take_response();
      check(curl_.multi_poll(multi_, nullptr, 0, poll_timeout_ms, nullptr));
    }
  }

 private:
  template <class T>
  using owned = std::unique_ptr<T, void (*)(T*)>;

  static void check(CURLMcode code) {
    if (code != CURLM_OK)
      throw std::runtime_error{"libcurl failed with the multi code " + std::to_string(code)};
  }

  template <class Value>
  void set(CURLoption option, Value value) {
    if (const auto code = curl_.easy_setopt(easy_.get(), option, value); code != CURLE_OK)
      throw std::runtime_error{"libcurl refuses the option " + std::to_string(option) + ": " +
                               curl_.easy_strerror(code)};
  }

  void add_header(const std::string& line) {
    auto* const longer = curl_.slist_append(headers_.get(), line.c_str());
    if (longer == nullptr) throw std::bad_alloc{};
    // libcurl returns the head of the list, which is new only for the first header.
    if (!headers_) headers_.reset(longer);
  }

  void set_request() {
    set(CURLOPT_URL, request_.url.c_str());
    set(CURLOPT_CUSTOMREQUEST, request_.method.c_str());
    if (request_.method == "HEAD") {
      set(CURLOPT_NOBODY, 1L);
    } else if (request_.method != "GET") {
      set(CURLOPT_POSTFIELDSIZE_LARGE, static_cast<curl_off_t>(request_.body.size()));
      set(CURLOPT_POSTFIELDS, request_.body.data());
    }
    set(CURLOPT_USERAGENT, "understudy");

    // "NAME:" removes a default header of libcurl, and "NAME;" sends an empty header.
    for (const auto& [name, value] : request_.headers)
      add_header(name + (value.empty() ? ";" : ": " + value));
    add_header("Expect:");
    if (request_.body.empty()) add_header("Content-Type:");
    set(CURLOPT_HTTPHEADER, headers_.get());
  }

  /// By default, libcurl verifies certificates against the system's roots, follows no redirects,
  /// and takes its proxies from the environment (libcurl-env(3)).
  void set_limits(std::chrono::milliseconds timeout) {
    set(CURLOPT_PROTOCOLS_STR, "http,https");
    set(CURLOPT_TIMEOUT_MS, static_cast<long>(timeout.count()));
    set(CURLOPT_NOSIGNAL, 1L);
    set(CURLOPT_OPENSOCKETFUNCTION, &open_socket);
    set(CURLOPT_PREREQFUNCTION, &before_sending);
    set(CURLOPT_PREREQDATA, this);

    // A changed DNS record takes effect within a minute, as with libcurl's own cache of names.
    set(CURLOPT_MAXLIFETIME_CONN, 60L);
    set(CURLOPT_DNS_CACHE_TIMEOUT, 0L);
    set(CURLOPT_QUICK_EXIT, 1L);  // Do not wait for a name lookup after a timeout or a stop.

    set(CURLOPT_ERRORBUFFER, error_.data());
    set(CURLOPT_WRITEFUNCTION, &on_body);
    set(CURLOPT_WRITEDATA, this);
    set(CURLOPT_HEADERFUNCTION, &on_header);
    set(CURLOPT_HEADERDATA, this);
    if (!connection_.uses_bundle) set(CURLOPT_CAINFO, static_cast<const char*>(nullptr));
  }

  /// Opens a socket that the program's child processes do not inherit.
  static curl_socket_t open_socket(void*, curlsocktype, curl_sockaddr* address) {
    return ::socket(address->family, address->socktype | SOCK_CLOEXEC, address->protocol);
  }

  /// Ends the transfer when libcurl wants to resend the request, as it does if a reused connection
  /// has died. On a new connection, it resends only what an HTTP/2 server has refused to process.
  static int before_sending(void* self, char*, char*, int, int) {
    auto& transfer = *static_cast<curl_transfer*>(self);
    const bool is_resent = std::exchange(transfer.is_sent_, true);
    const bool is_reused_connection = transfer.connection_.socket >= 0;
    return is_resent && is_reused_connection ? CURL_PREREQFUNC_ABORT : CURL_PREREQFUNC_OK;
  }

  /// Ends the transfer once the body exceeds its limit.
  static std::size_t on_body(char* data, std::size_t, std::size_t size, void* self) try {
    auto& transfer = *static_cast<curl_transfer*>(self);
    transfer.body_.append(data, size);
    return transfer.is_too_large() ? 0 : size;
  } catch (const std::bad_alloc&) {
    return 0;
  }

  /// Ends the transfer once the headers exceed their limit, because libcurl keeps all of them.
  static std::size_t on_header(char*, std::size_t, std::size_t size, void* self) {
    constexpr std::size_t header_bytes_max = 64u << 10;
    auto& transfer = *static_cast<curl_transfer*>(self);
    transfer.header_bytes_ += size;
    return transfer.header_bytes_ > header_bytes_max ? 0 : size;
  }

  bool is_too_large() const { return body_.size() > request_.response_bytes_max; }

  /// Returns the response of the transfer that has ended, or throws the cause of its failure.
  http::response take_response() {
    int remaining = 0;
    const auto* ended = curl_.multi_info_read(multi_, &remaining);
    const auto code = ended != nullptr ? ended->data.result : CURLE_FAILED_INIT;
    const std::string cause = error_[0] != 0 ? error_.data() : curl_.easy_strerror(code);
    if (code == CURLE_URL_MALFORMAT) throw rejected{"invalid HTTP request: " + cause};
    if (code == CURLE_PEER_FAILED_VERIFICATION) throw unverified_server{cause};
    // This text quotes the whole variable, with the proxy's password. It has no code of its own.
    if (cause.starts_with("Unsupported proxy"))
      throw std::runtime_error{
          "libcurl cannot use the proxy in http_proxy, https_proxy or all_proxy; check its scheme, "
          "and percent-encode its password"};
    // Only before_sending() aborts a transfer in this way.
    if (code == CURLE_ABORTED_BY_CALLBACK)
      throw std::runtime_error{"the server closed the connection without a response"};
    // A body that exceeds its limit is returned as it is, so the caller can tell by its size.
    if (code != CURLE_OK && !is_too_large()) throw std::runtime_error{cause};

    // Remember whether the connection has stayed open, so that a later request can reuse it.
    curl_.easy_getinfo(easy_.get(), CURLINFO_ACTIVESOCKET, &connection_.socket);

    long status = 0;
    curl_.easy_getinfo(easy_.get(), CURLINFO_RESPONSE_CODE, &status);
    http::response received{static_cast<int>(status), std::move(body_)};

    // Join the values of a repeated header with commas (RFC 9110, 5.3).
    const auto header_after = [this](curl_header* previous) {
      return curl_.easy_nextheader(easy_.get(), CURLH_HEADER, /*request=*/-1, previous);
    };
    for (auto* each = header_after(nullptr); each != nullptr; each = header_after(each)) {
      auto& joined = received.headers[each->name];
      joined.append(joined.empty() ? "" : ", ").append(each->value);
    }
    return received;
  }

  const curl_library& curl_;
  const http::request& request_;
  curl_connection& connection_;
  CURLM* const multi_ = connection_.multi.get();
  bool is_sent_ = false;
  std::string body_;
  std::size_t header_bytes_ = 0;
  std::array<char, CURL_ERROR_SIZE> error_{};
  owned<curl_slist> headers_{nullptr, curl_.slist_free_all};
  owned<CURL> easy_{curl_.easy_init(), curl_.easy_cleanup};  ///< Its cleanup leaves `multi_`.
};

/// Runs `request`, and starts again with the bundle of roots if the directory does not suffice.
http::response transfer_with_all_roots(const curl_library& curl, const http::request& request,
                                       curl_connection& connection, const std::stop_token& stop) {
  using std::chrono::milliseconds;
  const auto start = std::chrono::steady_clock::now();
  try {
    return curl_transfer{curl, request, connection, request.timeout}.run(stop);
  } catch (const unverified_server&) {
    const auto spent = std::chrono::ceil<milliseconds>(std::chrono::steady_clock::now() - start);
    if (connection.uses_bundle || spent >= request.timeout) throw;
    connection.uses_bundle = true;
    return curl_transfer{curl, request, connection, request.timeout - spent}.run(stop);
  }
}

}  // namespace

curl_transport::curl_transport() = default;

curl_transport::~curl_transport() {
  if (idle_.empty()) return;
  auto& curl = curl_library::instance();
  const std::shared_lock lock{curl.in_use};
  // Once the process is exiting, OpenSSL may be gone, so leak the connections instead of closing
  // them.
  if (curl.exiting.stop_requested())
    for (auto& each : idle_) (void)each.multi.release();
  idle_.clear();
}

curl_connection curl_transport::take_connection(const std::string& origin) {
  const std::lock_guard lock{mutex_};
  // A server sends something on an idle connection to close it. libcurl 7.88 makes this check too,
  // but mistakes TLS's close_notify for a sign of life.
  std::erase_if(idle_, [](const auto& each) { return is_readable_within({}, each.socket); });

  // Search from the back, because the newest connection is the least likely to time out.
  const auto found =
      std::ranges::find(idle_.rbegin(), idle_.rend(), origin, &curl_connection::origin);
  const auto& curl = curl_library::instance();
  if (found == idle_.rend()) return {origin, {curl.multi_init(), curl.multi_cleanup}};
  auto taken = std::move(*found);
  idle_.erase(std::next(found).base());
  return taken;
}

http::response curl_transport::exchange(const http::request& request, std::stop_token stop) {
  // The shared lock makes the exit handler wait for this transfer.
  auto& curl = curl_library::instance();
  const std::shared_lock lock{curl.in_use};
  if (curl.exiting.stop_requested()) throw std::runtime_error{"the process is exiting"};

  const auto& url = request.url;
  const auto path_start = url.find_first_of("/?#", url.find("//") + 2);
  auto connection = take_connection(url.substr(0, path_start));
  auto response = transfer_with_all_roots(curl, request, connection, stop);

  // Keep the connection for the next request. Beyond the budget, close the oldest one.
  const std::lock_guard keeping{mutex_};
  if (connection.socket >= 0) idle_.push_back(std::move(connection));
  if (idle_.size() > process_descriptor_budget().idle_outgoing_connections)
    idle_.erase(idle_.begin());
  return response;
}

}  // namespace understudy
