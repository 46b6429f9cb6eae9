#pragma once
/// The functions that implement the local commands in the command table of commands.cpp. The Redis
/// frontend runs them without the service, and defines them in apps/kv/frontend/local.

namespace kv {
struct local_call;
}  // namespace kv

namespace kv::local_commands {

// local_commands.cpp
void ping(local_call& c);
void echo(local_call& c);
void select(local_call& c);
void quit(local_call& c);
void reset(local_call& c);
void multi(local_call& c);
void discard(local_call& c);
void unwatch(local_call& c);

// client_commands.cpp
void hello(local_call& c);
void client(local_call& c);

// info_command.cpp
void info(local_call& c);

// introspection_commands.cpp
void command(local_call& c);

// login_commands.cpp
void auth(local_call& c);
void acl(local_call& c);

// server_commands.cpp
void config(local_call& c);

}  // namespace kv::local_commands
