#include "runtime/live/net/http/http_connection_table.hpp"

#include "runtime/live/net/descriptor_budget.hpp"
#include "runtime/node/context.hpp"
#include "runtime/node/limits/memory_limit.hpp"

#include <algorithm>
#include <utility>

namespace understudy {

namespace {

/// The memory of a connection without TLS, and what a request or a stream adds to it.
constexpr std::size_t idle_cleartext_bytes = 4u << 10;
constexpr std::size_t pending_request_bytes = 4u << 10;
constexpr std::size_t open_stream_bytes = 28u << 10;

std::size_t idle_http_connection_bytes(const node_context* node) {
  const bool uses_tls = node != nullptr && node->access.uses_tls();
  return idle_cleartext_bytes + (uses_tls ? tls_connection_bytes : 0);
}

}  // namespace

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

// Streams get at most three quarters of the connections, so that a user's watches leave room for
// that user's calls.
http_connection_table::http_connection_table(const node_context* node, duration grace)
    : node_(node),
      grace_(grace),
      idle_bytes_(idle_http_connection_bytes(node)),
      connections_max_(std::min(process_descriptor_budget().http_connections,
                                account_->bound(memory_use::connections) / idle_bytes_)),
      stream_shares_(
          std::min(connections_max_ - connections_max_ / 4,
                   account_->bound(memory_use::connections) / (idle_bytes_ + open_stream_bytes)),
          "watches") {}

bool http_connection_table::make_room(http_port port) {
  const std::lock_guard lock{mutex_};
  // While memory is scarce, the connections without a share count as those of one further user.
  const auto strangers_max = user_connections_max(*account_, idle_bytes_);
  const auto strangers = [this] { return size() - connection_shares_.size(); };

  // Begin before the table is full, or idle connections would leave no share for a new user.
  if (size() >= connections_max_ - connections_max_ / 4 || strangers() >= strangers_max)
    close_oldest(idle);

  // The last places belong to `admin`, so that a flood at `http` keeps no operator out.
  const auto at_port = [port](std::size_t limit) {
    return port == http_port::admin ? limit : limit - limit / 32;
  };
  return size() < at_port(connections_max_) && strangers() < at_port(strangers_max);
}

http_connection_table::handle http_connection_table::add(std::function<void()> closer,
                                                         bool has_used_grace) {
  const std::lock_guard lock{mutex_};
  const auto added = entries_[idle].insert(entries_[idle].end(), {std::move(closer)});
  move(added, idle);
  // Such a connection is the next victim, unless an older one is available.
  if (has_used_grace && entries_[idle].front().since > added->since - grace_) {
    added->since = {};
    entries_[idle].splice(entries_[idle].begin(), entries_[idle], added);
  }
  return added;
}

void http_connection_table::remove(handle connection) {
  const std::lock_guard lock{mutex_};
  move(connection, closed);
  entries_[closed].erase(connection);
}

void http_connection_table::close_idle(std::size_t limit) {
  const std::lock_guard lock{mutex_};
  for (const auto state : {idle, uploading})
    for (; limit > 0 && !entries_[state].empty(); --limit) close(entries_[state].begin());
}

std::optional<http_response> http_connection_table::claim_share(handle connection,
                                                                const share_holder& holder,
                                                                user_role role) {
  const auto name = holder.name();
  const std::lock_guard lock{mutex_};
  if (connection->state == closed) return std::nullopt;  // admit_request() refuses it.
  connection->share.reset();
  const auto share_max = user_connections_max(*account_, idle_bytes_);
  // A user without any connection takes a place from the others, even from a slow upload.
  const auto close_one = [&] {
    if (connection_shares_.contains(name)) return close_oldest(idle, &name);
    if (!holder.user.empty() && connection_shares_.contains_user(holder.user))
      return close_oldest(idle, &holder.user);
    return close_oldest(idle) || close_oldest(uploading);
  };
  auto acquired = connection_shares_.acquire(holder, role, share_max);
  while (!acquired && close_one()) acquired = connection_shares_.acquire(holder, role, share_max);
  if (!acquired) return overloaded_response(acquired.error().text);
  connection->share = std::move(*acquired);
  connection->holder = holder;
  connection->role = role;
  return std::nullopt;
}

std::optional<http_response> http_connection_table::admit_body(handle connection,
                                                               const http_request& request,
                                                               duration stale_after) {
  constexpr std::size_t small_body_bytes_max = 4u << 10;
  const std::lock_guard lock{mutex_};
  move(connection, uploading, request.body.size());

  // A small body always fits, so that uploads cannot lock out ordinary requests.
  if (request.body.size() <= small_body_bytes_max || connection->state == closed)
    return std::nullopt;

  // A body fits if it leaves as much memory free as it takes, so that no upload can take all of it.
  // `body_memory_` already includes this body, which is therefore counted twice.
  const auto limit = body_limit(request);
  const auto fits = [&] { return body_memory_.bytes() + connection->body_bytes <= limit; };

  // First make room at the cost of uploads that take too long.
  const auto stale_at = std::chrono::steady_clock::now() - stale_after;
  for (auto at = entries_[uploading].begin(); at != entries_[uploading].end() && !fits();) {
    const auto other = at++;  // close() moves the entry to another list.
    if (other != connection && other->body_bytes > 0 && other->since < stale_at) close(other);
  }

  // Then take the room from users who hold more. If there are none, reject this body.
  while (!fits()) {
    if (evict_upload_of_other_user(connection, limit)) continue;
    move(connection, uploading);
    return overloaded_response("the request bodies at this node have reached their limit of " +
                               mebibytes_text(limit) + "; retry later, or raise memory_max");
  }
  return std::nullopt;
}

std::optional<http_response> http_connection_table::admit_request(handle connection,
                                                                  const http_request& request) {
  const std::lock_guard lock{mutex_};
  // The client would never learn the outcome of a request that ran now.
  if (connection->state == closed)
    return overloaded_response("this node is closing the connection; retry on a new connection");

  // The shares bound the pending requests, unless the connections date from a time with more
  // memory. Operators and probes are served even then.
  const bool is_overdrawn =
      account_->held(memory_use::connections) > account_->left_for(memory_use::connections) &&
      entries_[busy].size() * pending_request_bytes >= account_->guaranteed();
  if (is_overdrawn && !is_for_operators(request) && !is_open_to_all(request))
    return overloaded_response(
        "this node has no memory for further pending requests; retry later, or raise memory_max");

  move(connection, busy, request.body.size());
  return std::nullopt;
}

std::optional<http_response> http_connection_table::admit_stream(handle connection) {
  const std::lock_guard lock{mutex_};
  if (connection->state != busy) return std::nullopt;
  auto acquired =
      stream_shares_.acquire(connection->holder, connection->role,
                             user_connections_max(*account_, idle_bytes_ + open_stream_bytes));
  if (!acquired) return overloaded_response(acquired.error().text);
  move(connection, streaming);
  connection->stream_share = std::move(*acquired);
  return std::nullopt;
}

void http_connection_table::end_request(handle connection) {
  const std::lock_guard lock{mutex_};
  move(connection, idle);
}

std::size_t http_connection_table::count(phase state) const {
  const std::lock_guard lock{mutex_};
  return entries_[state].size();
}

// -- With the mutex held

std::size_t http_connection_table::size() const {
  return entries_[idle].size() + entries_[uploading].size() + entries_[busy].size() +
         entries_[streaming].size();
}

/// Operators get up to twice as much, so that clients cannot hold up a restore. A client's largest
/// body of 1 MiB, which needs twice its size, fits even while other buffers hold the whole pool.
std::size_t http_connection_table::body_limit(const http_request& request) const {
  const auto at_least = [this](std::size_t shares) {
    return std::clamp(shares * account_->guaranteed(), body_memory_.limit(), body_memory_.bound());
  };
  return at_least(2) + (is_for_operators(request) ? at_least(4) : 0);
}

/// Is the only function that changes a phase, and does the accounting for it.
void http_connection_table::move(handle connection, phase state, std::size_t body_bytes) {
  // Another thread may have closed the connection, and its own thread has not noticed yet.
  if (connection->state == closed) return;
  if (state != streaming) connection->stream_share.reset();
  if (state == closed) connection->share.reset();
  body_memory_.set(body_memory_.bytes() - connection->body_bytes + body_bytes);
  connection->body_bytes = body_bytes;

  // An upload keeps its age while it grows. Splicing keeps the handle valid.
  if (state != uploading || connection->state != uploading) {
    entries_[state].splice(entries_[state].end(), entries_[connection->state], connection);
    connection->state = state;
    connection->since = std::chrono::steady_clock::now();
  }
  connection_memory_.set(size() * idle_bytes_ +
                         (size() - entries_[idle].size()) * pending_request_bytes +
                         entries_[streaming].size() * (open_stream_bytes - pending_request_bytes));
}

void http_connection_table::close(handle connection) {
  move(connection, closed);
  connection->closer();
}

bool http_connection_table::close_oldest(phase state, const std::string* user) {
  const auto safe_since = std::chrono::steady_clock::now() - grace_;
  auto& waiting = entries_[state];
  for (auto at = waiting.begin(); at != waiting.end() && at->since <= safe_since; ++at) {
    if (user != nullptr && (!at->share || (*at->share != *user && user_of(*at) != *user))) continue;
    close(at);
    return true;
  }
  return false;
}

bool http_connection_table::evict_upload_of_other_user(handle connection, std::size_t limit) {
  // Find the user whose uploads hold the most memory.
  std::map<std::string_view, std::size_t> totals;
  for (const auto& each : entries_[uploading]) totals[user_of(each)] += each.body_bytes;
  const auto own = totals[user_of(*connection)];
  const auto largest =
      std::ranges::max_element(totals, {}, [](const auto& each) { return each.second; });
  if (largest->second <= 2 * own) return false;

  // Close that user's largest upload.
  const std::string user{largest->first};
  close(std::ranges::max_element(entries_[uploading], {}, [&user](const entry& each) {
    return user_of(each) == user ? each.body_bytes : 0;
  }));
  log_eviction(node_, logged_, user, "the request bodies", limit);
  return true;
}

std::string_view http_connection_table::user_of(const entry& connection) {
  if (!connection.share) return {};
  // A user must not look small by spreading its connections over invented end users.
  return connection.holder.user.empty() ? *connection.share : connection.holder.user;
}

}  // namespace understudy
