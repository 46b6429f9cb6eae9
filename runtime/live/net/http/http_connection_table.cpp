// The table has one list of connections for each phase, ordered from the least to the most recently
// active. move() is the only function that changes a phase, and it also does the accounting of the
// memory. To *shed* is to close other connections until the table is within its limit again.
//
// A connection asks for room as its request proceeds: claim_share() after the login, admit_body()
// for each part of the body, admit_request() before the handler, and admit_stream() before a
// streamed response. Each returns nullopt, or the response that refuses the request.
//
// A *share* is one user's part of a limit. The *reserve* is the part of the limit on requests that
// is kept for operators and for the probes of load balancers.
//
// A *newcomer* is a connection that is `unauthenticated` or `fresh`. Newcomers displace other
// connections only up to a quarter of a limit, and then displace each other. Otherwise, clients
// that reconnect under overload would displace all connections before those could send a request.

#include "runtime/live/net/http/http_connection_table.hpp"

#include "runtime/live/net/descriptor_budget.hpp"
#include "runtime/node/context.hpp"
#include "runtime/node/limits/memory_limit.hpp"

#include <algorithm>
#include <utility>

namespace understudy {

/// Returns the memory of one connection that holds no input and no output.
static std::size_t idle_http_connection_bytes(const node_context* node) {
  constexpr std::size_t cleartext_bytes = 32u << 10;
  constexpr std::size_t tls_stream_bytes = 16u << 10;
  const bool uses_tls = node != nullptr && node->access.uses_tls();
  return cleartext_bytes + (uses_tls ? tls_stream_bytes + tls_connection_bytes : 0);
}

/// Returns true if `request` may use what is reserved for operators.
static bool may_use_reserve(const http_request& request) {
  return request.port == http_port::admin && !is_service_request(request);
}

http_response overloaded_response(const std::string& text) {
  return http_failure(503, "rejected", "overloaded", text);
}

void log_eviction(const node_context* node, log_limiter& logged, const std::string& user,
                  const char* holders, std::size_t limit) {
  if (node == nullptr || !logged.should_log(user + holders, std::chrono::steady_clock::now()))
    return;
  const auto reason = std::string{holders} + " exceed " + mebibytes_text(limit) +
                      "; look for slow clients or a flood, or raise memory_max";
  node->ports.log->write(severity::warning, "http_client_evicted",
                         {{"user", user}, {"reason", reason}});
}

http_connection_table::http_connection_table(const node_context* node)
    : node_(node),
      idle_bytes_(idle_http_connection_bytes(node)),
      connections_max_(process_descriptor_budget().http_connections),
      streams_max_(std::min(process_descriptor_budget().http_streams,
                            account_->bound(memory_use::connections) / idle_bytes_)) {}

http_connection_table::handle http_connection_table::add(std::function<void()> closer,
                                                         phase state) {
  const std::lock_guard lock{mutex_};
  if (state == fresh) make_room_within_share();

  // Insert the entry anywhere, and then move it, which does the accounting and applies the limits.
  const auto added = entries_[reading].insert(entries_[reading].end(), {std::move(closer)});
  move_and_shed(added, state, 0);
  grow_before_login(added, 0);
  return added;
}

void http_connection_table::remove(handle connection) {
  const std::lock_guard lock{mutex_};
  move(connection, closed, 0);
  entries_[closed].erase(connection);
}

void http_connection_table::update(handle connection, phase state) {
  const std::lock_guard lock{mutex_};
  move_and_shed(connection, state, 0);
}

void http_connection_table::close_idle(std::size_t limit) {
  const std::lock_guard lock{mutex_};
  close_reading(limit);
}

void http_connection_table::count_input(handle connection, std::size_t bytes) {
  const std::lock_guard lock{mutex_};
  grow_before_login(connection, bytes);
}

std::optional<http_response> http_connection_table::claim_share(handle connection,
                                                                const std::string& name,
                                                                user_role role) {
  const std::lock_guard lock{mutex_};
  return take_share(connection_shares_, connection, name, role);
}

std::optional<http_response> http_connection_table::admit_body(handle connection, phase state,
                                                               const http_request& request,
                                                               time_point started_at,
                                                               time_point stale_at) {
  constexpr std::size_t small_body_bytes_max = 4u << 10;
  const std::lock_guard lock{mutex_};
  connection->request_started_at = started_at;
  move(connection, state, request.body.size());

  // A small body always fits, so that uploads cannot lock out ordinary requests.
  if (request.body.size() <= small_body_bytes_max || connection->state == closed)
    return std::nullopt;

  // A body fits if it leaves as much memory free as it takes, so that no upload can take all of it.
  // `body_memory_` already includes this body, which is therefore counted twice.
  const auto limit = body_limit(request);
  const auto fits = [&] { return body_memory_.bytes() + connection->bytes <= limit; };

  // First make room at the cost of uploads that take too long.
  for (auto at = entries_[reading].begin(); at != entries_[reading].end() && !fits();) {
    const auto other = at++;  // close() moves the entry to another list.
    const bool is_stale_upload = other->bytes > 0 && other->request_started_at < stale_at;
    if (other != connection && is_stale_upload) close(other);
  }

  // Then take the room from users who hold more. If there are none, reject this body.
  while (!fits()) {
    if (!evict_upload_of_other_user(connection, limit)) {
      move(connection, connection->state, 0);
      return overloaded_response("the request bodies at this node have reached their limit of " +
                                 std::to_string(limit >> 20) +
                                 " MiB; retry later, or raise memory_max");
    }
  }
  return std::nullopt;
}

std::optional<http_response> http_connection_table::admit_request(handle connection,
                                                                  const http_request& request,
                                                                  phase state) {
  const std::lock_guard lock{mutex_};
  // The client would never learn the outcome of a request that ran now.
  if (connection->state == closed)
    return overloaded_response("this node is closing the connection; retry on a new connection");

  // Operators may use the whole reserve, probes half of it, and other requests none.
  const auto reserve = std::max<std::size_t>(connections_max_ / 64, 2);
  auto limit = connections_max_;
  if (!may_use_reserve(request)) {
    if (is_open_to_all(request))
      limit -= reserve / 2;
    else
      limit = fit_to_account(connection, limit - reserve);
  }
  if (entries_[waiting].size() >= limit)
    return overloaded_response("this node has reached its limit of " + std::to_string(limit) +
                               " pending requests; retry later");

  move_and_shed(connection, state, request.body.size());
  return std::nullopt;
}

bool http_connection_table::is_crowding_out_requests(handle connection) const {
  const std::lock_guard lock{mutex_};
  return connection->state == waiting && entries_[waiting].size() > connections_max_ / 4;
}

std::optional<http_response> http_connection_table::admit_stream(handle connection) {
  const std::lock_guard lock{mutex_};
  if (const auto limit = fit_to_account(connection, streams_max_);
      entries_[streaming].size() >= limit)
    return http_error(503,
                      "this node has reached its limit of " + std::to_string(limit) + " watches");

  // From now on, the connection counts against its user's share of the streams instead.
  if (const auto user = connection->share)
    if (auto refusal = take_share(stream_shares_, connection, *user, connection->role))
      return refusal;

  move_and_shed(connection, streaming, 0);
  return std::nullopt;
}

std::size_t http_connection_table::count(phase state) const {
  const std::lock_guard lock{mutex_};
  return entries_[state].size();
}

bool http_connection_table::has_responses_in_progress() const {
  const std::lock_guard lock{mutex_};
  return !entries_[waiting].empty() || !entries_[responding].empty() ||
         !entries_[streaming].empty();
}

// -- With the mutex held

std::size_t http_connection_table::size() const {
  return entries_[unauthenticated].size() + entries_[fresh].size() + entries_[reading].size() +
         entries_[responding].size() + entries_[waiting].size();
}

std::size_t http_connection_table::fit_to_account(handle connection, std::size_t usual) const {
  return connection->share ? usual : std::min(usual, share_max());
}

std::size_t http_connection_table::body_limit(const http_request& request) const {
  const auto at_least = [this](std::size_t shares) {
    return std::clamp(shares * account_->guaranteed(), body_memory_.limit(), body_memory_.bound());
  };
  return at_least(2) + (may_use_reserve(request) ? at_least(4) : 0);
}

std::optional<http_response> http_connection_table::take_share(user_shares& shares,
                                                               handle connection,
                                                               const std::string& name,
                                                               user_role role) {
  auto acquired = shares.acquire(name, role, share_max());
  if (!acquired) return overloaded_response(acquired.error().text);
  connection->share = std::move(*acquired);
  connection->role = role;
  return std::nullopt;
}

/// Accounts for `bytes` of further input from a connection without a login. Strangers share one
/// budget, so this may evict some of them, including `connection`.
void http_connection_table::grow_before_login(handle connection, std::size_t bytes) {
  if (connection->state != unauthenticated) return;
  // The parser holds the headers, of at most 16 KiB, in a buffer that doubles, and then in a map.
  auto& held = connection->bytes_before_login;
  constexpr std::size_t memory_per_input_byte = 4;
  constexpr std::size_t parser_bytes_max = 64u << 10;
  const auto grown = std::min(std::max(held, idle_bytes_) + memory_per_input_byte * bytes,
                              idle_bytes_ + parser_bytes_max);
  login_memory_.add(grown - held);
  held = grown;

  // Beyond the budget, the least recently active connections go first.
  const auto limit = login_memory_.limit();
  while (login_memory_.bytes() > limit)
    evict(entries_[unauthenticated].begin(), "the connections without a login", limit);
}

/// Closes a connection if those without a request at a handler exceed the size of a share. On a
/// node without users, no user's share limits them.
void http_connection_table::make_room_within_share() {
  const auto limit = share_max();
  if (entries_[fresh].size() + entries_[reading].size() <= limit) return;
  const auto victims = entries_[fresh].size() > limit / 4 ? fresh : reading;
  close(entries_[victims].begin());
}

void http_connection_table::move(handle connection, phase state, std::size_t bytes) {
  // Another thread may have closed the connection, and its own thread has not noticed yet.
  if (connection->state == closed) return;

  // After a login, the connection no longer counts against the budget for logins.
  if (state != unauthenticated) {
    login_memory_.remove(connection->bytes_before_login);
    connection->bytes_before_login = 0;
  }
  body_memory_.set(body_memory_.bytes() - connection->bytes + bytes);
  connection->bytes = bytes;

  // Appending keeps each list in the order of activity, and splicing keeps the handle valid.
  entries_[state].splice(entries_[state].end(), entries_[connection->state], connection);
  connection->state = state;

  const auto logged_in = size() - entries_[unauthenticated].size() + entries_[streaming].size();
  idle_memory_.set(logged_in * idle_bytes_);
}

void http_connection_table::move_and_shed(handle connection, phase state, std::size_t bytes) {
  move(connection, state, bytes);

  // Newcomers may displace others only up to a quarter of the limit.
  for (const auto newcomers : {unauthenticated, fresh})
    if (size() > connections_max_ && entries_[newcomers].size() > connections_max_ / 4)
      close(entries_[newcomers].begin());

  // Close the connections that lose the least: idle ones first, and responses last. A connection
  // that waits for a handler stays, because its client would never learn the outcome.
  for (const auto candidates : {reading, unauthenticated, fresh, responding}) {
    for (auto at = entries_[candidates].begin(); at != entries_[candidates].end();) {
      if (size() <= connections_max_) return;
      const auto oldest = at++;  // close() moves the entry to another list.
      if (oldest != connection) close(oldest);
    }
  }
}

void http_connection_table::close(handle connection) {
  move(connection, closed, 0);
  connection->closer();
}

/// Closes up to `limit` connections that have no request in progress at a handler. Newcomers go
/// first.
void http_connection_table::close_reading(std::size_t limit) {
  for (const auto state : {unauthenticated, fresh, reading})
    for (; limit > 0 && !entries_[state].empty(); --limit) close(entries_[state].begin());
}

void http_connection_table::evict(handle connection, const char* holders, std::size_t limit) {
  close(connection);
  log_eviction(node_, logged_, std::string{user_of(*connection)}, holders, limit);
}

bool http_connection_table::evict_upload_of_other_user(handle connection, std::size_t limit) {
  // Find the user whose uploads hold the most memory.
  std::map<std::string_view, std::size_t> totals;
  for (const auto& each : entries_[reading]) totals[user_of(each)] += each.bytes;
  const auto own = totals[user_of(*connection)];
  const auto [user, bytes] =
      *std::ranges::max_element(totals, {}, [](const auto& each) { return each.second; });
  if (bytes <= 2 * own) return false;

  // Close that user's largest upload.
  const auto upload_size = [name = user](const entry& each) {
    return user_of(each) == name ? each.bytes : 0;
  };
  evict(std::ranges::max_element(entries_[reading], {}, upload_size), "the request bodies", limit);
  return true;
}

std::string_view http_connection_table::user_of(const entry& connection) {
  return connection.share ? std::string_view{*connection.share} : std::string_view{};
}

}  // namespace understudy
