#pragma once
/// The functions that implement the Redis commands in the command table of commands.cpp. Each
/// function has the name of the command that the function implements.

#include "apps/kv/commands/command_context.hpp"

namespace kv {
/// Returns true if every watched key still has the revision that WATCH returned.
bool watched_keys_unchanged(understudy::records<Value>& records,
                            capnp::List<WatchedKey>::Reader watched);
}  // namespace kv

namespace kv::run {

// String commands (commands_strings.cpp, commands_set.cpp)
void get(command_context& c);
void set(command_context& c);
void setnx(command_context& c);
void setex(command_context& c);
void psetex(command_context& c);
void getset(command_context& c);
void getdel(command_context& c);
void getex(command_context& c);
void mget(command_context& c);
void mset(command_context& c);
void msetnx(command_context& c);
void append(command_context& c);
void strlen(command_context& c);
void getrange(command_context& c);
void setrange(command_context& c);

// Counter commands (commands_numbers.cpp)
void incr(command_context& c);
void decr(command_context& c);
void incrby(command_context& c);
void decrby(command_context& c);
void incrbyfloat(command_context& c);

// Generic key commands (commands_keys.cpp)
void del(command_context& c);
void exists(command_context& c);
void type(command_context& c);
void copy(command_context& c);
void rename(command_context& c);
void renamenx(command_context& c);

// Expiry commands (commands_expiry.cpp)
void expire(command_context& c);
void pexpire(command_context& c);
void expireat(command_context& c);
void pexpireat(command_context& c);
void ttl(command_context& c);
void pttl(command_context& c);
void expiretime(command_context& c);
void pexpiretime(command_context& c);
void persist(command_context& c);

// Transaction commands (commands_transaction.cpp)
void watch(command_context& c);

// Commands on the whole keyspace (commands_scan.cpp)
void keys(command_context& c);
void scan(command_context& c);
void dbsize(command_context& c);
void randomkey(command_context& c);
void flush(command_context& c);

}  // namespace kv::run
