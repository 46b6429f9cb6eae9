#pragma once
/// The commands of understudy::main(). tests/system/operator/options_test.py walks all of them.

#include "apps/cli/command.hpp"

#include <memory>

namespace understudy {

using command_factory = std::unique_ptr<cli_command>(const cli_context& context);

command_factory make_run_command;
command_factory make_cluster_command;
command_factory make_init_command;
command_factory make_status_command;
command_factory make_certs_command;
command_factory make_settings_command;
command_factory make_users_command;
command_factory make_losses_command;
command_factory make_nodes_command;
command_factory make_recover_command;
command_factory make_dead_letters_command;
command_factory make_entities_command;
command_factory make_pending_command;
command_factory make_backup_command;
command_factory make_restore_command;
command_factory make_openapi_command;
command_factory make_lead_command;
command_factory make_call_command;

/// The commands in the order of `--help`.
inline constexpr command_factory* command_table[] = {
    make_run_command,     make_cluster_command,  make_init_command,         make_status_command,
    make_certs_command,   make_settings_command, make_users_command,        make_losses_command,
    make_nodes_command,   make_recover_command,  make_dead_letters_command, make_entities_command,
    make_pending_command, make_backup_command,   make_restore_command,      make_openapi_command,
    make_lead_command,    make_call_command,
};

}  // namespace understudy
