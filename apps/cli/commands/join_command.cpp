#include "apps/cli/commands/join_command.hpp"

#include "actors/cluster/configured_view.hpp"
#include "actors/http/token_api.hpp"
#include "actors/node/program.hpp"
#include "apps/cli/admin_client.hpp"
#include "apps/cli/commands/common.hpp"
#include "apps/cli/commands/node_configuration.hpp"
#include "apps/cli/commands/table.hpp"
#include "runtime/cluster/former_member_mark.hpp"
#include "runtime/cluster/view_codec.hpp"
#include "runtime/config/node_endpoints.hpp"
#include "runtime/config/program_state.hpp"
#include "runtime/config/toml_file.hpp"
#include "runtime/json/json.hpp"
#include "runtime/live/memory/live_memory_probe.hpp"
#include "runtime/net/join/frame_stream.hpp"
#include "runtime/net/join/join_client.hpp"
#include "runtime/net/tls/certificate_authority.hpp"
#include "runtime/node/disk_limit.hpp"
#include "runtime/node/memory_limit.hpp"
#include "runtime/ports/whole_file.hpp"
#include "runtime/storage/log/segment_files.hpp"
#include "runtime/users/user_table.hpp"

#include <fmt/ranges.h>

#include <cstdlib>
#include <filesystem>
#include <thread>

#include "actors/http/api.capnp.h"

namespace understudy {

namespace {

/// Holds the private key of an unfinished join, which identifies the attempt. An unclaimed data
/// directory may contain the directory of the cluster id.
const auto& join_key_file = *new std::string{std::string{cluster_id_directory} + "/JOINING"};

bool is_existing_file(const std::string& path) {
  std::error_code ignored;
  return std::filesystem::exists(path, ignored);
}

result<std::optional<token_parts>> read_join_token(const join_options& options) {
  const char* variable = find_variable("UNDERSTUDY_JOIN_TOKEN");
  if (options.token_file.empty() && (variable == nullptr || *variable == '\0'))
    return std::optional<token_parts>{};
  const auto text =
      options.token_file.empty() ? std::string{variable} : load_text(options.token_file);
  const auto token = text ? parse_join_token(*text) : text.error();
  if (!token) return token.error();
  return std::optional{*token};
}

/// Performs the join of a node whose data directory has no cluster view.
class join_procedure {
 public:
  join_procedure(own_settings own, const config_schema& schema, live_disk& storage)
      : own_(std::move(own)), schema_(schema), storage_(storage) {}

  /// Loads the node's credentials. A node with a token keeps its certificate in `token_directory`,
  /// unless the node has the key `tls`.
  status prepare(const join_options& options, const std::string& token_directory) {
    const auto token = read_join_token(options);
    if (!token) return token.error();
    if (auto loaded = load_key(); !loaded) return loaded;
    request_.node = {node_id_of(own_.name), own_.name};
    request_.cluster = own_.cluster;
    request_.replaces = options.replaces;
    request_.attempt_id = std::stoull(hash_secret(key_).substr(7, 16), nullptr, 16);
    if (*token) return use_token(**token, token_directory);
    if (!own_.keys.contains("tls")) return done{};
    const auto files = read_tls_files(resolve_path(own_.keys.at("tls")));
    const auto credentials = files ? tls_credentials::for_client(*files) : files.error();
    if (!credentials) return failure{errc::invalid_config, credentials.error().text};
    request_.credentials = *credentials;
    return done{};
  }

  /// Tries the seeds in turn, until the cluster has decided or `timeout` has passed.
  result<cluster_config> run(std::chrono::seconds timeout, const warning_sink& warn) {
    const auto deadline = std::chrono::steady_clock::now() + timeout;
    // A timeout of 0 means one complete attempt with each seed.
    if (timeout.count() > 0) cancel_ = start_timer(timeout);
    failure best;
    for (bool is_first = true;; is_first = false) {
      for (const auto& seed : own_.seeds) {
        auto joined = join_through(seed);
        if (joined || joined.error().code != errc::unreachable) return joined;
        if (is_cancelled(cancel_.get())) return best.text.empty() ? timed_out(seed) : best;
        // The reply of a node explains more than a refused connection.
        if (best.text.empty() || has_reached_node_) best = joined.error();
        if (is_first && &seed != &own_.seeds.back())
          warn(own_.name + " skips a seed: " + joined.error().text);
      }
      if (std::chrono::steady_clock::now() >= deadline) return best;
      if (is_first)
        warn(fmt::format("{} tries to join for up to {} s: {}", own_.name, timeout.count(),
                         best.text));
      std::this_thread::sleep_for(std::chrono::milliseconds{250});
    }
  }

 private:
  status load_key() {
    auto key = read_whole_file(storage_, join_key_file, 4096);
    if (!key && key.error().code == errc::not_found) {
      key = generate_private_key();
      auto stored = key ? make_log_directory(storage_, cluster_id_directory) : key.error();
      if (stored) stored = replace_file(storage_, join_key_file, *key);
      if (!stored) return stored;
    }
    if (!key) return key.error();
    key_ = *key;
    return done{};
  }

  status use_token(const token_parts& token, const std::string& token_directory) {
    if (!own_.cluster.empty() && own_.cluster != token.cluster)
      return failure{errc::invalid_config, "the join token belongs to cluster " + token.cluster +
                                               ", not " + own_.cluster +
                                               "; correct the name, or use another token"};
    const auto signing_request = make_signing_request({storage_.real_path(join_key_file), key_});
    if (!signing_request) return signing_request.error();
    own_.keys.try_emplace("tls", token_directory);
    request_.cluster = token.cluster;
    request_.credentials = tls_credentials::for_token(token.authority_hash);
    request_.token_secret = token.secret;
    request_.revoked_suffixes = token.revoked_suffixes;
    request_.signing_request = *signing_request;
    return done{};
  }

  /// Finds the errors that would keep the node from starting, before the cluster counts on the
  /// node.
  status check_startable(const cluster_config& config, const cluster_view& view) {
    const auto& node = config.nodes.front();
    if (auto supported = validate_build(config); !supported) return supported;
    if (auto claimable = check_claimable(storage_, config.name, node.name); !claimable)
      return claimable;
    for (const auto& name : missing_groups_of(view, config))
      if (!view.is_missing_somewhere(name))
        return failure{
            errc::invalid_config,
            "the cluster runs \"" + name +
                "\", but this program does not; run the same program as the other nodes"};
    auto listeners = node.frontends;
    if (node.admin.port != 0) listeners["admin"] = node.admin;
    for (const auto& [key, address] : listeners)
      if (const auto bound = listen_on_all(address, key); !bound)
        return failure{has_host_name(address) ? errc::unreachable : errc::invalid_config,
                       bound.error().text};
    return done{};
  }

  failure timed_out(const endpoint& seed) const {
    return {errc::unreachable,
            to_string(seed) +
                (has_reached_node_
                     ? " has not completed the join within --join-timeout; start a majority of the "
                       "metadata group if `status` asks for that, and repeat the command"
                     : " has not replied within --join-timeout")};
  }

  result<cluster_config> join_through(const endpoint& seed) {
    const auto preview = preview_join(seed, request_, cancel_.get());
    has_reached_node_ = static_cast<bool>(preview);
    auto config = preview ? received_config((*preview).view, own_, schema_) : preview.error();
    if (!config) return config;
    if (const auto startable = check_startable(*config, (*preview).view); !startable)
      return startable.error();
    const auto& node = config->nodes.front();
    request_.cluster = config->name;
    request_.node = configured_peer(node);
    request_.priority = node.priority;
    request_.listen = listen_endpoint(node);
    request_.hosts = node_certificate_names(*config, node);
    request_.room = {
        rules::memory_room({.limit = node_memory_limit(node.memory_max, available_memory(), 1)}),
        {storage_.space(), disk_limit::log_reserve_of(*config)}};
    const auto joined = commit_join(seed, request_, cancel_.get());
    if (!joined) return joined.error();
    status stored = claim_directory(storage_, config->name, node.name);
    if (stored && !request_.token_secret.empty())
      stored = install_certificate(node.tls, (*joined).certificates, key_);
    if (stored) stored = store_membership(storage_, node.name, *joined);
    if (stored) stored = storage_.remove(join_key_file);
    if (!stored) return stored.error();
    return received_config((*joined).view, own_, schema_);
  }

  own_settings own_;
  const config_schema& schema_;
  live_disk& storage_;
  std::string key_;
  join_request request_;
  owned_socket cancel_;            ///< Becomes readable at the end of the timeout.
  bool has_reached_node_ = false;  ///< True if the last seed has answered the preview.
};

/// Sends a request about tokens, and reads the response into `reply`.
template <class Reply>
status call_tokens_api(const cluster_config& cluster, const http_request& request, Reply reply) {
  auto response = call_first_reachable(cluster, admin_nodes(cluster), request,
                                       call_timeout(cluster) + std::chrono::seconds{2});
  if (!response) return response.error();
  if (response->status != 200) return failure{errc::invalid_input, explanation_in(*response)};
  return from_json(response->body, reply, unknown_fields::skip);
}

status print_tokens(const cluster_config& cluster) {
  capnp::MallocMessageBuilder arena;
  auto reply = arena.initRoot<message::TokenList>();
  const auto called = call_tokens_api(cluster, {"GET", std::string{tokens_path}, ""}, reply);
  text_table rows{{"ID", "CREATOR", "EXPIRES", "USES LEFT", "REPLACES", "HOSTS"}};
  const auto or_dash = [](const std::string& text) { return text.empty() ? "-" : text; };
  for (const auto each : reply.asReader().getTokens())
    rows.push_back({each.getId(), each.getCreator(), each.getExpiresAt(),
                    std::to_string(each.getUsesLeft()), or_dash(each.getReplaces()),
                    or_dash(fmt::format("{}", fmt::join(read_names(each.getHosts()), " ")))});
  if (called) print(rows);
  return called;
}

status revoke_tokens(const cluster_config& cluster, const std::string& id) {
  capnp::MallocMessageBuilder arena;
  auto reply = arena.initRoot<message::NodeCommandReply>();
  const auto called = call_tokens_api(
      cluster, {"POST", std::string{tokens_path} + "/" + id + "/revoke", ""}, reply);
  warn_of_nodes_behind(read_names(reply.asReader().getBehind()));
  if (called) print_line("revoked {}", id == "all" ? "all tokens" : "the token " + id);
  return called;
}

status print_new_token(const cluster_config& cluster, const token_options& options) {
  const auto authority = options.authority.empty()
                             ? std::string{}
                             : create_cluster_authority(options.authority, valid_for_days(365));
  if (!authority) return authority.error();
  const auto body = make_json<message::TokenRequest>([&](auto out) {
    out.setValidSeconds(options.valid_seconds);
    if (!options.replaces.empty()) out.setReplaces(options.replaces);
    if (!options.authority.empty()) out.setAuthority(*authority);
    out.setUses(options.uses);
    write_names(options.hosts, out.initHosts(static_cast<unsigned>(options.hosts.size())));
  });
  capnp::MallocMessageBuilder arena;
  auto reply = arena.initRoot<message::TokenReply>();
  if (auto called = call_tokens_api(cluster, {"POST", std::string{tokens_path}, body}, reply);
      !called)
    return called;
  if (!options.authority.empty())
    print_line(stderr,
               "The cluster has a new intermediate authority, valid for one year. {}/ca.key has "
               "not left this machine.",
               options.authority);
  print_line(stderr, "On the new node, pass this token to run --join with --token-file FILE:");
  print_line("{}", reply.getToken().cStr());
  return done{};
}

}  // namespace

result<own_settings> own_settings_of(const std::string& name, const join_options& options) {
  if (name.empty()) return failure{errc::invalid_config, "--join needs --node; name the new node"};
  own_settings own{name, options.node_keys, options.cluster};
  own.is_witness = options.is_witness;
  for (const auto& each : options.seeds) {
    const auto seed = parse_endpoint(each);
    if (!seed) return failure{errc::invalid_config, "--join: " + seed.error().text};
    own.seeds.push_back(*seed);
  }
  if (!options.settings_file.empty())
    if (auto other = complete_from_file({name}, options.settings_file)) {
      own.file = other->file;
      own.file_settings = other->file_settings;
    }
  if (options.file.empty()) return own;
  return complete_from_file(std::move(own), options.file);
}

result<cluster_config> join_cluster(const std::string& name, const join_options& options,
                                    const config_schema& schema) {
  auto own = own_settings_of(name, options);
  auto node = own ? read_own_node(*own, schema) : own.error();
  if (!node) return node.error();
  const auto storage = live_disk::open_directory(node->data);
  if (!storage) return storage.error();
  if (const auto usable = check_membership(**storage); !usable) return usable.error();
  const auto token_directory = node->data + "/tls";
  const auto view = load_view(**storage);
  if (view && is_existing_file(token_directory)) own->keys.try_emplace("tls", token_directory);
  if (view) return received_config(current_view(**storage, *view, *own), *own, schema);
  if (view.error().code != errc::not_found)
    return failure{view.error().code,
                   node->data + ": " + view.error().text + "; copy this file from another node"};
  join_procedure procedure{std::move(*own), schema, **storage};
  if (const auto prepared = procedure.prepare(options, token_directory); !prepared)
    return prepared.error();
  return procedure.run(std::chrono::seconds{options.timeout_seconds}, options.warn);
}

int run_token_command(const cluster_config& cluster, const token_options& options) {
  if (!cluster.uses_tls() && std::getenv("UNDERSTUDY_TLS") == nullptr)
    return usage_error(std::string{token_needs_tls_text});
  const auto outcome = options.lists                 ? print_tokens(cluster)
                       : options.revokes_all         ? revoke_tokens(cluster, "all")
                       : !options.revoked_id.empty() ? revoke_tokens(cluster, options.revoked_id)
                                                     : print_new_token(cluster, options);
  return outcome ? exit_ok : report_failure(outcome.error().text);
}

}  // namespace understudy
