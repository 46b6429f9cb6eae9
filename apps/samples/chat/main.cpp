#include <understudy/app.hpp>

#include "apps/samples/chat/chat.hpp"
#include "apps/samples/chat/embedded_file.hpp"
#include "apps/samples/chat/login.hpp"

namespace us = understudy;

int main(int argc, char** argv) {
  const us::page page{"text/html", std::string{embedded_file("chat.html")}};
  std::string key;  // The first app reads it, and each node gets a later app.
  return us::main(argc, argv, [&] {
    return us::app{
        .name = "chat",
        .services = {us::service{"chat"}.add<chat_rooms::room>("room")},
        .actors = {us::on_each_node<chat_rooms::reception>("reception", key),
                   us::on_each_connection<chat_rooms::guest>("lines")},
        .pages = {{"/", page}, {"/chat", page}},
        .authenticate = [key](auto& headers) { return chat_rooms::authenticate(headers, key); },
        .config_tables = {"login"},
        .read_config = [&key](auto& file,
                              auto& nodes) { key = chat_rooms::read_key(file, nodes); }};
  });
}
