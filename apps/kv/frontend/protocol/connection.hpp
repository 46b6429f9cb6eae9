#pragma once
/// The Redis protocol state machine of one client (sans I/O: no socket, actor or clock).
///
/// The connection takes commands from its `command_reader`. The connection executes commands such
/// as PING itself, and submits the commands that access keys to the kv service in batches. At most
/// one batch is in flight, so the commands of a connection are never reordered. The `reply_queue`
/// keeps the replies in command order. The commands between MULTI and EXEC wait in the session and
/// are submitted as one request.
///
/// Each command is authorized against the current users, and a transaction is authorized again at
/// EXEC. Until a required login, the connection takes 16 KiB of input and sends 1 KiB of replies.
///
/// After QUIT, a protocol error, a refusal or the removal of the user, closing() is true: the
/// caller writes the output and then closes the socket.

#include "apps/kv/frontend/local/local_commands.hpp"
#include "apps/kv/frontend/protocol/command_reader.hpp"
#include "apps/kv/frontend/protocol/reply_queue.hpp"
#include "apps/kv/frontend/protocol/session.hpp"

#include <cstdint>
#include <functional>
#include <span>
#include <string>
#include <vector>

namespace kv {

class connection {
 public:
  /// The limits of one batch. The byte limit applies to the commands, and
  /// server_info::batch_reply_bytes_max to the replies. A batch always has room for one command.
  static constexpr std::size_t batch_commands_max = 1024;
  static constexpr std::size_t batch_bytes_max = 8u << 20;
  /// The connection processes no command while this many reply bytes are unsent.
  static constexpr std::size_t output_pause_bytes = 1u << 20;
  /// The connection closes once a client that must still log in has caused this many reply bytes.
  static constexpr std::size_t unauthenticated_output_bytes_max = 1024;

  /// A callback that submits one command to the kv service. `index` is the position of the
  /// command's reply in the reply queue. `executed` is the transaction if the command is EXEC, and
  /// otherwise null. `arguments` and `executed` stay valid until release_input(). The callback
  /// returns null on success, or an error text that becomes the reply. For INFO, the callback must
  /// submit the request Keyspace, and may pass a nil reply to complete() if that request fails.
  using submit_function =
      std::function<const char*(std::uint32_t index, std::span<const std::string_view> arguments,
                                const transaction* executed)>;

  explicit connection(session initial) : session_(std::move(initial)) {}

  session& client_session() { return session_; }
  reply_queue& replies() { return replies_; }

  /// Buffers bytes from the client. Discards them if the connection is closing.
  void receive(std::span<const char> bytes) {
    if (!closing()) reader_.append(bytes);
  }

  /// Processes the client's next batch of commands. Does nothing while an earlier batch is in
  /// flight.
  /// @returns the number of commands processed, including rejected commands and commands that the
  ///   frontend executed itself.
  std::size_t process_input(const server_info& server, const submit_function& submit);

  /// Returns the command that is being submitted. Valid only inside the `submit` callback of
  /// process_input().
  const command& current_command() const { return *current_command_; }

  /// Discards the input of the submitted commands and invalidates their arguments.
  void release_input() { reader_.release_parsed(); }

  /// Stores the kv service's reply at position `index` of the reply queue. Replies may arrive in
  /// any order.
  void complete(std::uint32_t index, Reply::Reader reply);

  /// Returns true while a batch is in flight.
  bool busy() const { return replies_.has_pending(); }
  /// Returns true if process_input() may find another command.
  bool has_input() const { return reader_.may_have_command() && !closing(); }
  std::size_t input_bytes() const { return reader_.unparsed_bytes(); }

  /// Stops accepting input. Pending replies are still delivered.
  void begin_close() {
    if (state_ == state::open) state_ = state::closing;
  }
  /// Closes the connection because of a limit. `error` becomes the last reply. Frees the input and
  /// the transaction, and therefore invalidates the arguments of submitted commands.
  void refuse(std::string_view error);
  bool closing() const { return state_ != state::open; }
  bool is_refused() const { return state_ == state::refused; }
  bool has_protocol_error() const { return state_ == state::protocol_error; }

  /// Frees unused memory.
  void shrink();
  /// Returns the memory for the input, the replies, the transaction and the watched keys.
  std::size_t allocated_bytes() const;

 private:
  enum class state : std::uint8_t { open, closing, protocol_error, refused };

  // The functions that dispatch a command return false if the command ends the batch.
  bool dispatch(const server_info& server, const submit_function& submit);
  bool dispatch_valid(const command& spec, const server_info& server,
                      const submit_function& submit);
  bool dispatch_local(const command& spec, const server_info& server);
  bool dispatch_watch(const submit_function& submit);
  bool dispatch_info(const server_info& server, const submit_function& submit);

  bool batch_full(const server_info& server) const;
  bool claim_share(const server_info& server);
  void demand_login(const server_info& server);
  bool authorize(const command& spec, const server_info& server);
  void limit_unauthenticated(const server_info& server, std::size_t reply_bytes);
  bool submit_command(reply_context context, const submit_function& submit);
  void release_watch_keys();
  void record_watch_revisions(Reply::Reader reply, resp_writer& writer);
  void add_to_transaction(const command& spec, const server_info& server);
  void execute_transaction(const server_info& server, const submit_function& submit);
  void abort_transaction(std::string_view reason);
  void reject(const server_info& server, std::string_view error,
              understudy::request_result result = understudy::request_result::rejected);
  void reply_error(std::string_view error);
  bool replies_suppressed() const;

  session session_;
  command_reader reader_;
  reply_queue replies_;
  const command* current_command_ = nullptr;
  std::size_t batch_bytes_ = 0;  ///< The size of the commands in this batch.
  /// The keys of the WATCH in flight, and the memory that they take.
  std::vector<std::string> pending_watch_keys_;
  std::size_t pending_watch_bytes_ = 0;
  std::string pending_info_;  ///< The other sections of an INFO that waits for the key counts.
  /// The totals since the connection last had a login.
  std::size_t unauthenticated_input_bytes_ = 0;
  std::size_t unauthenticated_output_bytes_ = 0;
  state state_ = state::open;
};

}  // namespace kv
