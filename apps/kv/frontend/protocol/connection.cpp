#include "apps/kv/frontend/protocol/connection.hpp"

#include "apps/kv/commands/command_context.hpp"
#include "apps/kv/frontend/protocol/permissions.hpp"

#include <kj/exception.h>

#include <optional>
#include <utility>

namespace kv {

using audit_outcome = understudy::audit_record::outcome;

namespace {

using reply_mode = session_settings::reply_mode;

/// Detects cross-protocol scripting: the body of a browser's HTTP request must not be executed.
bool is_http_request(std::string_view name) {
  return equals_ignoring_case(name, "POST") || equals_ignoring_case(name, "HOST:");
}

/// Returns the command that changes the first of the settings `rejected`.
const char* command_of_setting(unsigned rejected) {
  if ((rejected & session_settings::database) != 0) return "SELECT";
  if ((rejected & session_settings::acknowledge_mode) != 0) return "CLIENT ACKNOWLEDGE";
  return "CLIENT READS";
}

std::string rejected_setting_error(unsigned rejected) {
  const char* name = command_of_setting(rejected);
  return "ERR not executed: " + std::string{name} +
         " was rejected earlier. Repeat that command with a valid argument, or send RESET";
}

bool may_have_large_reply(const command& spec) {
  return !spec.has(command::write) || spec.has(command::returns_value);
}

}  // namespace

bool connection::batch_full(const server_info& server) const {
  return replies_.size() >= batch_commands_max || batch_bytes_ >= batch_bytes_max ||
         replies_.expected_bytes() + replies_.slot_bytes() >= server.batch_reply_bytes_max ||
         replies_.output().size() >= output_pause_bytes;
}

std::size_t connection::process_input(const server_info& server, const submit_function& submit) {
  std::size_t count = 0;
  if (busy()) return count;
  batch_bytes_ = 0;
  release_watch_keys();
  if (server.is_revoked(session_)) begin_close();
  std::optional<understudy::time_point> turn_end;
  while (!closing() && !batch_full(server)) {
    const bool unauthenticated = server.requires_login(session_);
    const auto result = reader_.next(unauthenticated);
    batch_bytes_ += reader_.consumed_bytes();
    if (result == resp_parser::result::failed) {
      state_ = state::protocol_error;
      reply_error(reader_.error());
      break;
    }
    const bool is_complete = result == resp_parser::result::command;
    const auto output_before = replies_.output().size();
    const bool more = is_complete && dispatch(server, submit);
    if (unauthenticated) limit_unauthenticated(server, replies_.output().size() - output_before);
    // Reserving moves the input, into which the arguments of submitted commands point.
    if (!is_complete && count == 0 && !unauthenticated) reader_.reserve_for_command();
    count += is_complete ? 1 : 0;
    if (!more) break;
    // The service schedules the commands that it executes. All others take their time here.
    if (current_command_ != nullptr && current_command_->run != nullptr) continue;
    if (!turn_end)
      turn_end = server.now() + server.local_turn;
    else if (server.now() > *turn_end)
      break;
  }
  return count;
}

/// Accounts for one step of a client that had no login, and ends the connection beyond the limits.
/// Input that follows a successful AUTH in the same pipeline does not count.
void connection::limit_unauthenticated(const server_info& server, std::size_t reply_bytes) {
  if (!server.requires_login(session_)) {
    unauthenticated_input_bytes_ = unauthenticated_output_bytes_ = 0;
    return;
  }
  unauthenticated_input_bytes_ += reader_.consumed_bytes();
  unauthenticated_output_bytes_ += reply_bytes;
  const auto incomplete = reader_.may_have_command() ? 0 : reader_.unparsed_bytes();
  if (unauthenticated_input_bytes_ + incomplete <= resp_parser::unauthenticated_bytes_max &&
      unauthenticated_output_bytes_ < unauthenticated_output_bytes_max)
    return;
  state_ = state::protocol_error;
  reply_error("NOAUTH too much input before a login; connect again and send AUTH first");
}

void connection::demand_login(const server_info& server) {
  server.report_denial(understudy::denial::login_required, session_);
  reject(server, "NOAUTH Authentication required.");
}

/// Counts the connection against its user's share, unless AUTH has done so. Returns false after
/// refusing the connection.
bool connection::claim_share(const server_info& server) {
  if (session_.has_share_of(session_.login.user)) return true;
  const auto claimed = server.claim_share(session_, session_.login);
  if (claimed) return true;
  state_ = state::refused;
  reply_error(claimed.error().text);
  return false;
}

/// Returns false after rejecting a command that the client's rights do not cover.
bool connection::authorize(const command& spec, const server_info& server) {
  const auto arguments = reader_.arguments();
  if (server.awaits_cluster && !spec.has(command::before_view)) {
    reject(server, "LOADING " + std::string{understudy::no_view_text},
           understudy::request_result::unavailable);
    return false;
  }
  if (server.users) {
    if (!spec.has(command::before_login) && !claim_share(server)) return false;
    const auto allowed = check_permission(*server.users->find(session_.login), spec, arguments);
    if (!allowed) {
      server.report_denial(understudy::denial::not_permitted, session_);
      reject(server, allowed.error().text);
      return false;
    }
  }
  if (is_operator_command(spec, arguments))
    if (const auto record = server.audit(session_, "acl " + to_lower(arguments[1])))
      record->finish(audit_outcome::ok);
  return true;
}

bool connection::dispatch(const server_info& server, const submit_function& submit) {
  if (session_.replies == reply_mode::skip_next) session_.replies = reply_mode::skip;
  const auto arguments = reader_.arguments();
  const auto* spec = current_command_ = find_command(arguments[0]);
  bool more = true;
  if (spec == nullptr && is_http_request(arguments[0]))
    state_ = state::protocol_error;
  else if (server.requires_login(session_) &&
           (spec == nullptr || !spec->has(command::before_login)))
    demand_login(server);
  else if (spec == nullptr)
    reject(server, unknown_command_text(arguments));
  else if (spec->accepts_argument_count(arguments.size()))
    more = !authorize(*spec, server) || dispatch_valid(*spec, server, submit);
  else if (spec->name == "exec")
    abort_transaction(wrong_arity_text(spec->name));
  else
    reject(server, wrong_arity_text(spec->name));
  if (session_.replies == reply_mode::skip) session_.replies = reply_mode::all;
  return more && !closing();
}

/// Dispatches a known command that has the right number of arguments.
bool connection::dispatch_valid(const command& spec, const server_info& server,
                                const submit_function& submit) {
  const bool needs_service = spec.run != nullptr;
  const bool bypasses_transaction = spec.has(command::not_queued);
  if (needs_service && session_.rejected_settings != 0) {
    reject(server, rejected_setting_error(session_.rejected_settings));
  } else if (needs_service && server.loading) {
    reject(server, text::loading, understudy::request_result::unavailable);
  } else if (session_.open_transaction && !bypasses_transaction) {
    add_to_transaction(spec, server);
  } else if (needs_service) {
    if (bypasses_transaction) return dispatch_watch(submit);
    (void)submit_command(
        {.may_be_large = may_have_large_reply(spec),
         .read_only = spec.has(command::readonly),
         .audit = spec.has(command::destructive) ? server.audit(session_, std::string{spec.name})
                                                 : nullptr},
        submit);
    // Any later command could overtake a scan.
    if ((spec.flags & (command::full_scan | command::partial_scan)) != 0) return false;
  } else if (spec.name == "exec") {
    execute_transaction(server, submit);
  } else if (spec.name == "info" && info_needs_keyspace(reader_.arguments(), session_, server)) {
    return dispatch_info(server, submit);
  } else {
    return dispatch_local(spec, server);
  }
  // The batch ends if a read from the local replica could overtake a write at the leader. In a
  // leaderless service, all commands take the same path, unless a staleness bound applies.
  const bool bounded = session_.reads.mode == understudy::read_policy::kind::bounded;
  const bool has_one_path = understudy::has_coordinator(server.replication);
  return !busy() || session_.reads.allows_writes() || (has_one_path && !bounded);
}

/// Ends the batch if the command changes the submit options while commands are in flight, because
/// requests with different options may overtake each other.
bool connection::dispatch_local(const command& spec, const server_info& server) {
  const auto options_before = std::tuple{session_.acknowledge, session_.reads};
  auto& buffer = replies_.buffer_for_immediate_reply();
  const auto size_before = buffer.size();
  resp_writer writer{buffer, session_.resp3};
  const auto next = execute_local_command(spec, reader_.arguments(), session_, server, writer);
  // RESET may have restored the login of a certificate whose user has been removed.
  if (next == after_reply::close || server.is_revoked(session_)) begin_close();
  if (replies_suppressed()) buffer.resize(size_before);
  // The limits before a login count only replies that go directly to the output.
  if (server.requires_login(session_) && busy()) return false;
  return std::tuple{session_.acknowledge, session_.reads} == options_before || !busy();
}

/// A submitted WATCH ends the batch, because the next EXEC needs the revisions in the reply.
bool connection::dispatch_watch(const submit_function& submit) {
  if (session_.open_transaction) {
    reply_error("ERR WATCH inside MULTI is not allowed");
    return true;
  }
  const auto keys = reader_.arguments().subspan(1);
  for (const auto key : keys)
    if (!session_.watched.add(key)) {
      reply_error("ERR too many keys are watched");
      return true;
    }
  pending_watch_keys_.assign(keys.begin(), keys.end());
  pending_watch_bytes_ = reader_.consumed_bytes() + keys.size() * sizeof(std::string);
  return !submit_command({.is_watch = true}, submit);
}

void connection::release_watch_keys() {
  if (pending_watch_bytes_ == 0) return;
  pending_watch_bytes_ = 0;
  std::exchange(pending_watch_keys_, {});  // Frees the memory, which clear() would keep.
}

/// A submitted INFO ends the batch, because the connection keeps the text of only one INFO.
bool connection::dispatch_info(const server_info& server, const submit_function& submit) {
  pending_info_ = local_info_text(reader_.arguments(), session_, server);
  return !submit_command({.is_info = true, .read_only = true}, submit);
}

/// Returns false if `submit` returned an error, which is then the reply.
bool connection::submit_command(reply_context context, const submit_function& submit) {
  if (const char* error = submit(replies_.size(), reader_.arguments(), context.executed.get())) {
    if (context.audit) context.audit->finish(audit_outcome::failed);
    reply_error(error);
    return false;
  }
  context.resp3 = session_.resp3;
  context.suppressed = replies_suppressed();
  replies_.add_pending(std::move(context));
  return true;
}

void connection::complete(std::uint32_t index, Reply::Reader reply) {
  const auto write = [&](resp_writer& writer) {
    const auto size_before = writer.out().size();
    try {
      const auto& context = replies_.context(index);
      if (context.audit)
        context.audit->finish(reply.isError() ? audit_outcome::failed : audit_outcome::ok);
      if (context.is_watch)
        record_watch_revisions(reply, writer);
      else if (context.is_info)
        writer.verbatim(with_keyspace(std::exchange(pending_info_, {}), reply));
      else if (context.executed)
        context.executed->write_reply(reply, writer);
      else
        writer.write_reply(reply);
    } catch (const kj::Exception&) {
      writer.out().resize(size_before);
      writer.error(text::unreadable);
    }
  };
  replies_.complete(index, std::cref(write));  // With cref, std::function does not allocate.
}

/// After an error reply the keys have no revision, and EXEC treats them as changed.
void connection::record_watch_revisions(Reply::Reader reply, resp_writer& writer) {
  if (!reply.isArray() || reply.getArray().size() != pending_watch_keys_.size())
    return writer.write_reply(reply);
  const auto revisions = reply.getArray();  // Each call counts against the traversal limit.
  unsigned i = 0;
  for (const auto& key : pending_watch_keys_)
    session_.watched.set_revision(key, revisions[i++].getInteger());
  writer.ok();
}

void connection::add_to_transaction(const command& spec, const server_info& server) {
  bool added = false;
  if (spec.run != nullptr) {
    added = session_.open_transaction->add(reader_.arguments());
  } else {
    // A local command is executed now, before EXEC, so the command must not change the settings.
    std::string reply;
    resp_writer writer{reply, session_.resp3};
    const session_settings before = session_;
    auto watched = std::exchange(session_.watched, {});
    (void)execute_local_command(spec, reader_.arguments(), session_, server, writer);
    session_.watched = std::move(watched);
    const auto changed = std::exchange(static_cast<session_settings&>(session_), before);
    if (changed != before) return reject(server, "ERR Command not allowed inside a transaction");
    if (reply.starts_with('-'))
      return reject(server, std::string_view{reply}.substr(1, reply.size() - 3));
    added = session_.open_transaction->add_reply(reply);
  }
  if (!added)
    return reject(server, "ERR a transaction is limited to " +
                              std::to_string(limits::command_bytes) + " bytes");
  if (!replies_suppressed())
    resp_writer{replies_.buffer_for_immediate_reply(), session_.resp3}.simple("QUEUED");
}

void connection::execute_transaction(const server_info& server, const submit_function& submit) {
  if (!session_.open_transaction) return reply_error("ERR EXEC without MULTI");
  auto executed = std::move(session_.open_transaction);
  executed->watch(std::exchange(session_.watched, {}));
  if (executed->is_aborted())
    return reply_error("EXECABORT Transaction discarded because of previous errors.");
  // The user may have lost rights since the commands were queued.
  if (server.users) {
    const auto allowed = check_permission(*server.users->find(session_.login), *executed);
    if (!allowed) {
      server.report_denial(understudy::denial::not_permitted, session_);
      return reply_error(allowed.error().text);
    }
  }
  batch_bytes_ += executed->bytes();
  std::unique_ptr<understudy::audit_record> audit;
  executed->for_each_command([&](std::span<const std::string_view> arguments) {
    if (const auto* spec = find_command(arguments[0]); spec->has(command::destructive) && !audit)
      audit = server.audit(session_, "exec " + std::string{spec->name});
  });
  (void)submit_command(
      {.may_be_large = true, .executed = std::move(executed), .audit = std::move(audit)}, submit);
}

void connection::abort_transaction(std::string_view reason) {
  session_.open_transaction.reset();
  session_.watched = {};
  reply_error("EXECABORT Transaction discarded because of: " +
              std::string{reason.substr(reason.find(' ') + 1)});
}

/// Replies with an error and makes the EXEC of an open transaction fail.
void connection::reject(const server_info& server, std::string_view error,
                        understudy::request_result result) {
  server.report_refusal(current_command_, result);
  if (session_.open_transaction) session_.open_transaction->abort();
  reply_error(error);
}

void connection::reply_error(std::string_view error) {
  if (!replies_suppressed())
    resp_writer{replies_.buffer_for_immediate_reply(), session_.resp3}.error(error);
}

bool connection::replies_suppressed() const {
  return session_.replies == reply_mode::none || session_.replies == reply_mode::skip;
}

void connection::refuse(std::string_view error) {
  if (!closing()) reply_error(error);
  state_ = state::refused;
  std::exchange(reader_, {});
  session_.open_transaction.reset();
  session_.watched = {};
}

std::size_t connection::allocated_bytes() const {
  const auto& queued = session_.open_transaction;
  return reader_.allocated_bytes() + replies_.allocated_bytes() + pending_watch_bytes_ +
         session_.watched.bytes() + (queued ? queued->bytes() : 0);
}

void connection::shrink() {
  if (!busy()) release_watch_keys();
  reader_.shrink();
  replies_.shrink();
}

}  // namespace kv
