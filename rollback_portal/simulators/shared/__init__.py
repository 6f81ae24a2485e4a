"""What several simulators have in common, such as hosted applications, Git repositories and traffic."""
