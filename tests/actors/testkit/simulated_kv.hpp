#pragma once
/// Helpers that send Redis commands to a simulated kv cluster.

#include <understudy/testing.hpp>

#include "apps/kv/commands/commands.hpp"

#include <string>
#include <vector>

#include "apps/kv/kv.capnp.h"

namespace understudy {

/// Returns a request builder for the command `words`. `cache_reply` sets Request.cacheReply.
inline simulated_client::request_builder command_of(std::vector<std::string> words,
                                                    bool cache_reply = false) {
  return [words = std::move(words), cache_reply](message::Request::Builder to) {
    to.setType(capnp::typeId<kv::Command>());
    to.setCacheReply(cache_reply);
    auto list =
        to.getBody().initAs<kv::Command>().initArguments(static_cast<unsigned>(words.size()));
    for (unsigned i = 0; i < list.size(); ++i)
      list.set(i, {reinterpret_cast<const kj::byte*>(words[i].data()), words[i].size()});
  };
}

/// Submits a command through the client at `node` without advancing time.
inline call_result<kv::Reply> begin_command(simulated_cluster& cluster, const std::string& node,
                                            const std::vector<std::string>& words) {
  return cluster.client_at(node).call_any<kv::Reply>(command_of(words));
}

/// Returns the reply as text, or the error message if the call is not done.
inline std::string reply_of(const call_result<kv::Reply>& call) {
  if (!call.done()) return call.error_message();
  const auto reply = call.reply();
  if (reply.isOk()) return "OK";
  if (reply.isInteger()) return std::to_string(reply.getInteger());
  if (!reply.isBulk()) return "nil";
  return {reinterpret_cast<const char*>(reply.getBulk().begin()), reply.getBulk().size()};
}

/// Submits a command, advances time by up to 10 s until the call completes, and returns reply_of()
/// for the call.
inline std::string run_command(simulated_cluster& cluster, const std::string& node,
                               const std::vector<std::string>& words) {
  auto call = begin_command(cluster, node, words);
  (void)cluster.advance_until([&] { return call.completed(); }, std::chrono::seconds{10});
  return reply_of(call);
}

}  // namespace understudy
